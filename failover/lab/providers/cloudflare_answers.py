"""Build responses in the JSON envelope of Cloudflare's API, for the DNS and load balancer fakes."""

import math
from collections.abc import Sequence
from typing import Any

from aiohttp import web


def result(found: Any, **more: Any) -> web.Response:
    return web.json_response({"result": found, "success": True, "errors": [], "messages": [], **more})


def error(status: int, code: int, message: str) -> web.Response:
    """Build an error response. For an invalid record, the reason is nested in `error_chain`."""
    errors: list[dict[str, Any]] = [{"code": code, "message": message}]
    if status == 400 and code // 1000 == 9:
        errors = [{"code": 1004, "message": "DNS Validation Error", "error_chain": errors}]
    return web.json_response(
        {"result": None, "success": False, "errors": errors, "messages": []}, status=status
    )


def page_of(items: Sequence[Any], page: int, size: int) -> web.Response:
    shown = items[(page - 1) * size : page * size]
    counts = {"count": len(shown), "total_count": len(items), "total_pages": math.ceil(len(items) / size)}
    return result(shown, result_info={"page": page, "per_page": size, **counts})
