"""Drills: their fold, what they measure, and what one does next. A drill is the parent of a drain and a failback."""
