"""The OpenAPI description of the routes for users, from their types."""

import json
from importlib.metadata import version
from typing import Any

import msgspec

from failover.model import api, api_answers

FAILURES = {
    "400": "The request does not fit.",
    "401": "The token is unknown, revoked or expired.",
    "403": "The user may not do this.",
    "409": "A guard refuses. Nothing was changed.",
    "413": "The request is too large.",
    "421": "This controller stands by; `leader` names the acting one.",
    "422": "The policy is invalid.",
    "429": "Too many refusals, or too many commands at once.",
    "502": "A cluster or a zone failed.",
    "503": "The store failed. A change may have been made: send the same request again.",
}


def openapi_text() -> str:
    """The content of `docs/openapi.json`."""
    routes = [*api.ROUTES.values(), *api.OPEN_ROUTES]
    types = [api_answers.Failure, *(kind for route in routes for kind in (route.request, route.answer))]
    (failure, *schemas), components = msgspec.json.schema_components(
        types, ref_template="#/components/schemas/{name}"
    )
    paths = {
        route.path: {
            route.method.lower(): _operation(
                route, components[route.request.__name__], *schemas[2 * at : 2 * at + 2]
            )
        }
        for at, route in enumerate(routes)
    }
    for route in routes:
        components[route.request.__name__]["additionalProperties"] = False
    document = {
        "openapi": "3.1.0",
        "info": {"title": "failover", "version": f"{api.API_VERSION} ({version('failover')})"},
        "security": [{"token": []}],
        "paths": paths,
        "components": {
            "schemas": components,
            "responses": {
                code: {"description": about, **_content(failure)} for code, about in FAILURES.items()
            },
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }
    return json.dumps(document, indent=1) + "\n"


def _content(schema: Any) -> dict[str, Any]:
    return {"content": {"application/json": {"schema": schema}}}


def _operation(route: api.Route[Any], fields: Any, request: Any, answer: Any) -> dict[str, Any]:
    found: dict[str, Any] = {"operationId": route.name, "summary": route.about, "x-role": route.role.value}
    if route in api.OPEN_ROUTES:
        found = {"operationId": route.name, "summary": route.about, "security": []}
    if route.method == "GET":
        found["parameters"] = [
            {"name": name, "in": "query", "schema": one} for name, one in fields["properties"].items()
        ]
    else:
        found["requestBody"] = _content(request)
    if route.changes:
        about = "A new random id for each command. The same request again is answered with the first result."
        found["parameters"] = [
            {
                "name": api.REQUEST_HEADER,
                "in": "header",
                "required": True,
                "description": about,
                "schema": {"type": "string"},
            }
        ]
    failures = {code: {"$ref": f"#/components/responses/{code}"} for code in FAILURES}
    return found | {"responses": {"200": {"description": "Done.", **_content(answer)}, **failures}}
