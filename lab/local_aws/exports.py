"""CloudFormation neither removes nor changes an export that another stack imports. MiniStack checks only deletions.

The rule: https://docs.aws.amazon.com/AWSCloudFormation/latest/TemplateReference/intrinsic-function-reference-importvalue.html
Recorded events, which show a rollback before any resource is updated: https://github.com/aws/aws-cdk/issues/8671
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import TYPE_CHECKING, Any, Final

from ministack.services.cloudformation import _exports, _stacks, changesets, handlers, stacks

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

_RESTORED_BY_ROLLBACK: Final = ("_template_body", "_conditions", "Parameters", "Tags")
"""What MiniStack changes in a stack when it accepts an update, before it updates any resource."""


def install() -> None:
    """Put both rules into MiniStack's CloudFormation."""
    resolve_outputs = stacks._resolve_stack_outputs
    stacks._resolve_stack_outputs = _refusing_changed_exports(resolve_outputs)
    for module in (changesets, handlers):
        module._deploy_stack_async = _refusing_removed_exports(module._deploy_stack_async, resolve_outputs)


def _refusing_changed_exports(resolve_outputs: Callable[..., Any]) -> Callable[..., Any]:
    """Fail an update that changes an imported value. MiniStack knows that value only after updating the resources."""

    def resolve(*arguments: Any) -> Any:  # noqa: ANN401  # MiniStack's outputs and exports
        outputs, exports = resolve_outputs(*arguments)
        for name, export in exports.items():
            is_changed = name in _exports and _exports[name]["Value"] != export["Value"]
            if is_changed and (importers := _importers(name)):
                raise ValueError(f"Export {name} cannot be updated as it is in use by {importers}")
        return outputs, exports

    return resolve


def _refusing_removed_exports(
    deploy: Callable[..., Awaitable[None]], resolve_outputs: Callable[..., Any]
) -> Callable[..., Awaitable[None]]:
    """Roll back an update that removes an imported export. If an update succeeds, drop the exports that it removed."""

    async def deploy_stack(
        name: str, stack_id: str, template: dict[str, Any], parameters: dict[str, Any], *more: Any, **options: Any
    ) -> None:
        previous_stack = options.get("previous_stack")
        if not previous_stack:
            await deploy(name, stack_id, template, parameters, *more, **options)
            return

        # An export's name cannot depend on a resource, but its value can, so the values are left out.
        outputs = {key: {**output, "Value": ""} for key, output in template.get("Outputs", {}).items()}
        conditions = stacks._evaluate_conditions(template, parameters)
        _, kept = resolve_outputs(outputs, conditions, {}, parameters, template.get("Mappings", {}), name, stack_id)
        removed = sorted(_export_names(previous_stack) - kept.keys())
        for export in removed:
            if importers := _importers(export):
                _roll_back(name, previous_stack, f"Export {export} cannot be deleted as it is in use by {importers}")
                return

        await deploy(name, stack_id, template, parameters, *more, **options)
        for export in set(removed) - _export_names(_stacks[name]):
            _exports.pop(export, None)

    return deploy_stack


def _export_names(stack: Mapping[str, Any]) -> set[str]:
    return {output["ExportName"] for output in stack.get("Outputs", []) if "ExportName" in output}


def _importers(export: str) -> str:
    """Return the names of the stacks that import an export, as CloudFormation joins them."""
    existing = {name: stack for name, stack in _stacks.items() if stack["StackStatus"] != "DELETE_COMPLETE"}
    names = [name for name, stack in existing.items() if export in handlers._imported_export_names(stack, name)]
    return " and ".join(sorted(names))


def _roll_back(name: str, previous_stack: Mapping[str, Any], reason: str) -> None:
    """End an update that has not changed any resource."""
    stack = _stacks[name]
    stack.update({key: previous_stack[key] for key in _RESTORED_BY_ROLLBACK if key in previous_stack})

    stack_id = stack["StackId"]
    for status, status_reason in (("UPDATE_ROLLBACK_IN_PROGRESS", reason), ("UPDATE_ROLLBACK_COMPLETE", "")):
        stacks._add_event(stack_id, name, name, "AWS::CloudFormation::Stack", status, status_reason, stack_id)
        stack["StackStatus"] = status
