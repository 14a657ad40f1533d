"""Generate the Python client's reference page: `python -m tests.docs.client`.

Types are read from the source, because at run time they have lost aliases such as `Amount`, and
print differently in each version of Python.
"""

import ast
import inspect
import re
import sys
import textwrap
from collections.abc import Iterator
from types import ModuleType

import seatwarden_client
from seatwarden_client import (
    _virtual,
    client,
    engine,
    errors,
    events,
    gateway,
    limits,
    outputs,
    sync,
    testing,
)

OUTCOME = sys.modules[seatwarden_client.Outcome.__module__]
HANDLES = sys.modules[seatwarden_client.Turn.__module__]
HEADER = """\
# Python client reference

<!-- Generated from the client's docstrings by `make schemas`. -->

Start with the [tutorial](../../docs/tutorial.md). Import these classes from
`seatwarden_client`, unless a section names another module. You never need to import the base
classes. For Node.js, see
[`index.d.ts`](../node/src/index.d.ts) and [`events.d.ts`](../node/src/events.d.ts).
"""
BLOCKING_TYPES = "In this section, `Turn`, `TableRun` and `Session` mean the blocking classes."
SECTIONS: dict[str, tuple[str, list[ModuleType]]] = {
    "Asynchronous clients": (
        "These belong to one event loop, and their callbacks must not block.",
        [engine, HANDLES, OUTCOME, gateway, client],
    ),
    "Events to publish": (
        "Pass a turn to `Engine.start_turn`, and any other event to `Engine.publish`.",
        [events],
    ),
    "Outputs": (
        (
            "These come from `on_event` and `query`."
            " See the [protocol](../../docs/protocol.md#output-events)."
        ),
        [outputs],
    ),
    "Flood limits": (
        f"{limits.__doc__}\nImport the class from `seatwarden_client.limits`.",
        [limits],
    ),
    "Errors": ("A wrong argument raises `TypeError` or `ValueError` instead.", [errors]),
    "Blocking clients": (
        f"{sync.__doc__}\nUse `from seatwarden_client import sync`. {BLOCKING_TYPES}",
        [sync],
    ),
    "Testing": (
        (
            "pytest loads `seatwarden_client.testing` by itself."
            " See its [options](../../docs/testing.md)."
        ),
        [testing, _virtual],
    ),
}
ALIASES = {
    events: ("Amount", "Identifier", "Card", "TurnSeconds", "TimeBankSeconds"),
    gateway: ("Ping",),
    OUTCOME: ("Reason",),
}
RETURNED = ("Turn", "TableRun", "Session", "Player", "VirtualSeatwarden")
"""The classes whose constructors only the client calls."""
LINE_LENGTH = 100

Function = ast.FunctionDef | ast.AsyncFunctionDef


def render_reference() -> str:
    """Return the page, in Markdown."""
    classes = _public_classes()
    links = [f"[{title}](#{title.lower().replace(' ', '-')})" for title in (*SECTIONS, "Types")]
    blocks = [HEADER, " · ".join(links)]
    for title, (introduction, modules) in SECTIONS.items():
        members = [cls for module in modules for cls in _classes_of(module) if cls in classes]
        blocks += [f"## {title}", introduction, " · ".join(_link(cls) for cls in members)]
        for cls in members:
            blocks.extend(_render_class(cls))
        if testing in modules:
            blocks.extend(_render_fixtures())
    blocks += ["## Types", "\n".join(_render_aliases())]
    return "\n\n".join(block.strip() for block in blocks) + "\n"


def _public_classes() -> set[type]:
    """Return the exported classes, two that their signatures name, and their public bases."""
    classes = [getattr(seatwarden_client, name) for name in seatwarden_client.__all__]
    classes += [*_classes_of(sync), *_classes_of(testing), outputs.Allowance, gateway.WebSocket]
    classes += [limits.FloodLimit, *_classes_of(_virtual)]
    return {base for cls in classes for base in _lineage(cls) if _is_public(base.__name__)}


def _classes_of(module: ModuleType) -> list[type]:
    classes = [value for value in vars(module).values() if isinstance(value, type)]
    return [cls for cls in classes if cls.__module__ == module.__name__]


def _lineage(cls: type) -> list[type]:
    """Return a class and those of its bases that belong to the client."""
    return [base for base in cls.__mro__ if base.__module__.startswith("seatwarden_client")]


def _is_public(name: str) -> bool:
    return not name.startswith("_")


def _title(cls: type) -> str:
    module = cls.__module__.rpartition(".")[2]
    return f"{module}.{cls.__name__}" if module in ("sync", "testing") else cls.__name__


def _link(cls: type) -> str:
    return f"[`{_title(cls)}`](#{_title(cls).replace('.', '').lower()})"


def _body(cls: type) -> list[ast.stmt]:
    module = ast.parse(inspect.getsource(sys.modules[cls.__module__]))
    classes = {node.name: node for node in module.body if isinstance(node, ast.ClassDef)}
    return classes[cls.__name__].body


def _render_class(cls: type) -> Iterator[str]:
    bases = _lineage(cls)[1:]
    public_bases = [base for base in bases if _is_public(base.__name__)]
    private_bases = [base for base in bases if base not in public_bases]
    nodes = [node for owner in (cls, *private_bases) for node in _body(owner)]
    functions = [node for node in nodes if isinstance(node, Function)]
    constructor = next((node for node in functions if node.name == "__init__"), None)

    yield f"### {_title(cls)}"
    if cls is gateway.WebSocket:  # Its members belong to another package.
        yield _render_docstring(cls.__doc__, cls.__name__)
        return
    if fields := _fields(cls):
        yield _code("\n    ".join([f"class {cls.__name__}:", *fields]))
    elif constructor and cls.__name__ not in RETURNED and cls is not client.Client:
        yield _code(_signature(_title(cls), constructor, ""))
    yield _render_docstring(cls.__doc__, cls.__name__)

    if public_bases:
        yield f"See also its base class, {_link(public_bases[0])}."
    if issubclass(cls, events.InputEvent) and hasattr(cls, "name"):
        kind = f", with `kind: '{cls.kind}'`" if hasattr(cls, "kind") else ""
        yield f"In Node.js and on the wire, it is `{cls.name}`{kind}."
    methods: dict[str, Function] = {}
    for function in functions:
        methods.setdefault(function.name, function)  # An override hides its base's method.
    for name, function in methods.items():
        if _is_public(name):
            yield from _render_function(f"{_title(cls)}.{name}", function)


def _fields(cls: type) -> list[str]:
    """Return the declarations of a class's public attributes, including inherited ones."""
    fields = {}
    for owner in reversed(_lineage(cls)):
        nodes = _body(owner)
        for node in list(nodes):
            if isinstance(node, Function) and node.name == "__init__":
                nodes += node.body
        for node in nodes:
            if not isinstance(node, ast.AnnAssign):
                continue
            name = ast.unparse(node.target).removeprefix("self.")
            annotation = _source(node.annotation)
            if _is_public(name) and not annotation.startswith("ClassVar"):
                fields[name] = f"{name}: {annotation}"
                if isinstance(node.value, ast.Constant):
                    fields[name] += f" = {node.value.value!r}"
    return list(fields.values())


def _render_function(name: str, function: Function) -> Iterator[str]:
    assert function.returns
    result = _source(function.returns)
    if any(ast.unparse(decorator) == "property" for decorator in function.decorator_list):
        signature = f"{name}: {result}"
    elif isinstance(function, ast.AsyncFunctionDef):
        signature = _signature(f"await {name}", function, f" -> {result}")
    else:
        signature = _signature(name, function, f" -> {result}")
    yield _code(signature)
    yield _render_docstring(ast.get_docstring(function), name)


def _render_fixtures() -> Iterator[str]:
    for node in ast.parse(inspect.getsource(testing)).body:
        if not isinstance(node, ast.FunctionDef) or not _is_public(node.name):
            continue
        if any("fixture" in ast.unparse(decorator) for decorator in node.decorator_list):
            assert node.returns
            value = re.sub(r"^Iterator\[(.*)\]$", r"\1", _source(node.returns))
            yield f"### The {node.name} fixture"
            yield _code(f"{node.name}: {value}")
            yield _render_docstring(ast.get_docstring(node), node.name)


def _render_aliases() -> Iterator[str]:
    for module, names in ALIASES.items():
        for name in names:
            pattern = rf'^{name} = (.*)\n"""(.*)"""'
            ((value, docstring),) = re.findall(pattern, inspect.getsource(module), re.MULTILINE)
            yield f"- `{name}` is `{_source(ast.parse(value))}`. {docstring}"


def _signature(name: str, function: Function, result: str) -> str:
    """Return a call's signature, with one parameter on each line if it is long."""
    arguments = function.args
    positional = arguments.args[1:]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    parameters = list(map(_parameter, positional, defaults, strict=True))
    if arguments.kwonlyargs:
        parameters.append("*")
        parameters.extend(map(_parameter, arguments.kwonlyargs, arguments.kw_defaults, strict=True))
    if arguments.kwarg:
        parameters.append(f"**{_parameter(arguments.kwarg, None)}")

    line = f"{name}({', '.join(parameters)}){result}"
    if len(line) <= LINE_LENGTH:
        return line
    lines = "".join(f"    {parameter},\n" for parameter in parameters)
    return f"{name}(\n{lines}){result}"


def _parameter(argument: ast.arg, default: ast.expr | None) -> str:
    return _source(argument) + (f" = {_source(default)}" if default else "")


class _Simplifier(ast.NodeTransformer):
    """Removes validators and module names, and replaces named constants with their values."""

    def visit_Subscript(self, node: ast.Subscript) -> ast.AST:
        if ast.unparse(node.value) == "Annotated" and isinstance(node.slice, ast.Tuple):
            return self.generic_visit(node.slice.elts[0])
        return self.generic_visit(node)

    def visit_Attribute(self, node: ast.Attribute) -> ast.AST:
        return self.visit_Name(ast.Name(node.attr))

    def visit_Name(self, node: ast.Name) -> ast.AST:
        if node.id.isupper():
            return ast.Constant((vars(engine) | vars(limits))[node.id])
        return node


def _source(node: ast.AST) -> str:
    return ast.unparse(_Simplifier().visit(node))


def _code(text: str) -> str:
    return f"```text\n{text}\n```"


def _render_docstring(docstring: str | None, name: str) -> str:
    """Convert a Google-style docstring."""
    assert docstring, f"{name} needs a docstring"
    paragraphs = []
    for paragraph in inspect.cleandoc(docstring).split("\n\n"):
        heading, _, rest = paragraph.partition("\n")
        entries = re.sub(r"\n +", " ", textwrap.dedent(rest))
        if heading in ("Args:", "Attributes:"):
            paragraphs.append(re.sub(r"^([\w*]+):", r"- `\1`:", entries, flags=re.MULTILINE))
        elif heading == "Raises:":
            items = re.sub(r"^(\w+):", r"- `\1`:", entries, flags=re.MULTILINE)
            paragraphs.append(f"Raises:\n\n{items}")
        elif heading == "Returns:":
            paragraphs.append(f"Returns: {entries}")
        else:
            paragraphs.append(paragraph)
    return "\n\n".join(paragraphs)


if __name__ == "__main__":
    sys.stdout.write(render_reference())
