"""A contract for `lint-imports`: no module imports itself by way of others. Imports inside functions count too."""

from graphlib import CycleError, TopologicalSorter

from grimp import ImportGraph
from importlinter import Contract, ContractCheck, output


class NoCycles(Contract):
    """The built-in `acyclic_siblings` compares whole folders. This one compares files."""

    def check(self, graph: ImportGraph, verbose: bool) -> ContractCheck:
        importers = {
            module: graph.find_modules_that_directly_import(module) for module in sorted(graph.modules)
        }
        try:
            TopologicalSorter(importers).prepare()
        except CycleError as error:
            return ContractCheck(kept=False, metadata={"cycle": error.args[1]})
        return ContractCheck(kept=True)

    def render_broken_contract(self, check: ContractCheck) -> None:
        output.print_error(" -> ".join(check.metadata["cycle"]))
