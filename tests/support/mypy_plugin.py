"""Make mypy reject `record.get("key")` and `"key" in record` for a key that is not declared.

mypy allows both, because a `TypedDict` may have further keys. A misspelt optional field of an audit
record would then always appear to be absent, and `explain` would silently leave something out.
"""

from collections.abc import Callable

from mypy.errorcodes import TYPEDDICT_ITEM
from mypy.nodes import StrExpr
from mypy.plugin import MethodContext, Plugin
from mypy.plugins.default import DefaultPlugin
from mypy.types import Type, TypedDictType


class DeclaredKeysPlugin(Plugin):
    def get_method_hook(self, fullname: str) -> Callable[[MethodContext], Type] | None:
        if not fullname.endswith((".get", ".__contains__")):
            return None
        # mypy uses only the first hook that it finds, and its own infers the result of `get`.
        default_hook = DefaultPlugin(self.options).get_method_hook(fullname)

        def hook(context: MethodContext) -> Type:
            _check_key(context)
            if default_hook:
                return default_hook(context)
            return context.default_return_type

        return hook


def _check_key(context: MethodContext) -> None:
    if not isinstance(context.type, TypedDictType):
        return
    for key in context.args[0]:
        if isinstance(key, StrExpr) and key.value not in context.type.items:
            message = f'TypedDict "{context.type.fallback.type.name}" has no key "{key.value}"'
            _report(context, message)


def _report(context: MethodContext, message: str) -> None:
    # mypy discards any error in `__contains__` and tries `__iter__` instead, so bypass its filters.
    # `misspell_keys` in tests/unit/contract/test_audit.py fails the lint if this stops working.
    errors = context.api.msg.errors
    watchers = errors._watchers  # noqa: SLF001
    errors._watchers = []  # noqa: SLF001
    context.api.fail(message, context.context, code=TYPEDDICT_ITEM)
    errors._watchers = watchers  # noqa: SLF001


def plugin(_version: str) -> type[Plugin]:
    return DeclaredKeysPlugin
