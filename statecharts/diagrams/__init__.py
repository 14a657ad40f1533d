"""Generate diagrams and reference tables from the statechart and the decision table.

`graph` selects what applies under a policy, and `labels` describes it. `drawing` writes a graph as
DOT or Mermaid, and `exports` writes every transition as Markdown or SCXML. Graphviz itself is run
by `actors.policy.diagrams`.

Throughout this package, a `policy` of None means "any policy".
"""
