"""Formats a database member's role and recovery point for `status` and the live page."""

from failover.status.database_rows import DatabaseRow, MemberRow


def role_text(database: DatabaseRow, member: MemberRow) -> str:
    role = "standby" if member["role"] == "copy" else member["role"]
    if member["deposed"]:
        return f"old writer, {'WRITES' if role == 'writer' else role}"
    if member["cluster"] == database["writer"] and member["role"] != "writer":
        return "writer, not verified" if database["writes"] is None else f"last writer, {role}"
    return "standby, not seen to replicate" if role == "standby" and not member["follows"] else role


def recovery_point_text(database: DatabaseRow, member: MemberRow, at: str) -> str:
    """Formats a member's recovery point, rounded down. Includes the date if it differs from the date of `at`."""
    safe = member["safe_until"]
    if member["cluster"] == database["writer"] or member["deposed"]:
        return "-"
    if safe is None:
        return "unknown"
    day = "" if safe[:10] == at[:10] else f"{safe[:10]} "
    return f"{day}{safe[11:19]} UTC{' (estimate)' if member['estimated'] else ''}"
