"""Generate diagrams and reference tables from the transition table.

`analysis` selects the entries that apply under a policy, `labels` describes them, and `graph`
arranges them as nodes and edges. `drawing` writes a graph as DOT or Mermaid, and `exports` writes
the entries as Markdown or SCXML. Graphviz itself is run by `actors.policy.diagrams`.

Throughout this package, a `policy` of None means "any policy".
"""
