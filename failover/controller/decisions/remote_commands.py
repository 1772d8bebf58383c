"""Carries out remote users' commands. Each change happens only once, even if the request is retried or reaches a new leader."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from failover.controller.decisions.hold_commands import complete_release
from failover.controller.decisions.permissions import (
    authorize_request,
    may_start,
    readable_applications,
    refusal_of_all,
)
from failover.controller.decisions.verbs import read_request
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.model import api
from failover.model.codec import digest
from failover.model.errors import Conflict, NotLeader, NotPermitted, Refused, StandsBy, StoreError, UsageError
from failover.model.issuer import SignedInIdentity
from failover.model.journal import RequestAnswered
from failover.model.user import User
from failover.model.values import replace

ExecuteRequest = Callable[[api.Route[Any], api.Request, Caller], Awaitable[api.Data]]
RequestKey = tuple[str, str]
REFUSALS_KEPT = 1000
"""How many refusals are kept in memory, so that a late duplicate is refused too. Refusals are not journaled."""
RETRYABLE_ERRORS = (StoreError, Conflict, NotLeader)


class RemoteCommands:
    """Authorizes and deduplicates remote commands. `carry_out`: the function that also executes local commands."""

    def __init__(self, context: Context, carry_out: ExecuteRequest) -> None:
        self._context, self._carry_out = context, carry_out
        self._tasks: dict[RequestKey, tuple[str, asyncio.Task[api.Data]]] = {}

    async def execute(
        self,
        users: Sequence[User],
        route: api.Route[Any],
        fields: api.Data,
        request_id: str,
        identity: SignedInIdentity | None = None,
    ) -> api.Data:
        """Authorize and execute a remote command. Raises NotLeader, NotPermitted, and the command's errors.

        `users`: the sender's grants that allow the route. `fields`: the request as received, whose digest identifies a
        retry. `identity`: the sender's session, if any.
        """
        request, user = read_request(route, fields), users[0]
        try:
            if route.leader:
                require_leader(self._context)
        except NotLeader as error:
            raise StandsBy(str(error), holder="") from None
        if not route.changes:
            reader = Caller(actor=user.name, reads_only=readable_applications(users), identity=identity)
            return await self._by_one_grant(users, route, request, reader)
        mark = await asyncio.to_thread(
            digest, {**_without_secrets(fields), "verb": route.name, "actor": user.name}
        )
        key = (user.name, request_id)
        if key not in self._tasks:
            blank = RequestAnswered(
                request=request_id, actor=user.name, verb=route.name, digest=mark, answer=""
            )
            once = self._execute_once(users, route, request, blank, identity)
            self._tasks[key] = (mark, asyncio.ensure_future(once))
            self._tasks[key][1].add_done_callback(lambda task: self._forget(key, task))
        first, task = self._tasks[key]
        _require_same(first, mark)
        return await asyncio.shield(task)  # it goes on if the connection is cut

    async def _execute_once(
        self,
        users: Sequence[User],
        route: api.Route[Any],
        request: api.Request,
        blank: RequestAnswered,
        identity: SignedInIdentity | None,
    ) -> api.Data:
        """Execute the command and journal its answer (the receipt), or return the recorded answer if this is a retry.

        `blank` is the receipt without its answer.
        """
        context, key = self._context, (blank.actor, blank.request)
        caller = Caller(actor=blank.actor, brief=True, blank_receipt=blank, identity=identity)
        require_leader(self._context)
        if (known := context.journal.receipts.known.get(key)) is not None:
            _require_same(known[0].digest, blank.digest)
            answer: api.Data = json.loads(known[0].answer)
            await complete_release(context, answer, known[1])
            return answer
        try:
            answer = await self._by_one_grant(users, route, request, caller)
        except Refused:
            require_leader(self._context)  # without the lease, its refusal is not the last word
            raise
        if key not in context.journal.receipts.known:
            await context.append(
                caller.receipt({name: value for name, value in answer.items() if name != "plan"})
            )
        return answer

    async def _by_one_grant(
        self, users: Sequence[User], route: api.Route[Any], request: api.Request, caller: Caller
    ) -> api.Data:
        """Carries out the command as the first of the sender's grants that allows all of it. Raises NotPermitted."""
        context, refusals = self._context, list[NotPermitted]()
        if isinstance(planning := request, api.Planning):
            # A grant narrows a plan to its applications, so the preview and the start must use the same one.
            users = sorted(users, key=lambda user: not may_start(context, user, planning))
        for user in users:
            try:
                narrowed = authorize_request(context, user, route, request)
                return await self._carry_out(route, narrowed, replace(caller, user=user))
            except NotPermitted as error:
                refusals.append(error)
        raise refusal_of_all(refusals)

    def _forget(self, key: RequestKey, task: asyncio.Task[api.Data]) -> None:
        """Drop a finished request from memory, unless it was refused. Only the latest `REFUSALS_KEPT` refusals stay."""
        if task.cancelled() or task.exception() is None or isinstance(task.exception(), RETRYABLE_ERRORS):
            del self._tasks[key]
        for old in [name for name, (_, one) in self._tasks.items() if one.done()][:-REFUSALS_KEPT]:
            del self._tasks[old]

    async def stop(self) -> None:
        tasks = [task for _, task in self._tasks.values() if task.cancel()]
        await asyncio.gather(*tasks, return_exceptions=True)


def _without_secrets(fields: api.Data) -> api.Data:
    """Leaves out the parts of a request that hold Secrets, or plain digests of them.

    Every viewer reads the request's digest in the journal, and could use it to test guesses.
    """
    sent = {key: value for key, value in fields.items() if key != "secrets"}
    for field, part in (("push", "objects"), ("bundle", "manifests")):
        if isinstance(sent.get(field), dict):
            sent[field] = {key: value for key, value in sent[field].items() if key != part}
    return sent


def require_leader(context: Context) -> None:
    """Raise NotLeader unless this controller is the leader."""
    if not context.leadership.acting(context.now()):
        why = (
            store_outage_text(context)
            or f"is on standby: {context.leadership.standby or 'it is taking the lease'}"
        )
        raise NotLeader(f"controller {context.ports.identity.holder} {why}", holder="")


def store_outage_text(context: Context) -> str:
    """The reason and the remedy while this controller cannot use etcd; "" while it can."""
    if context.ports.shared_store is None or not (trouble := context.ports.shared_store.trouble):
        return ""
    if context.ports.shared_store.has_left:
        return f"cannot make changes: {trouble} (runbooks/store-without-quorum.md)"
    return (
        f"cannot make changes: {trouble}. Bring etcd back, or see `failover "
        "store detach` in runbooks/store-without-quorum.md"
    )


def _require_same(first: str, again: str) -> None:
    if first != again:
        raise UsageError("this request id was already used for another command")
