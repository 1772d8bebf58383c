"""The logic of drills: their history, measurements, next action and report. A drill consists of a drain and a failback."""
