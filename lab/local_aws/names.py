"""Checks at start that MiniStack has the private names that the lab uses, so that another version is refused."""

import importlib
import importlib.metadata
from typing import Final

VERSION: Final = "1.6.4"

_NAMES: Final[dict[str, tuple[str, ...]]] = {
    "ministack.app": ("main", "AUTH", "SERVICE_HANDLERS"),
    "ministack.core.iam_actions": (
        "SERVICE_TO_IAM_NAMESPACE",
        "extract_iam_action",
        "extract_resource_arn",
        "request_tag_context",
    ),
    "ministack.core.iam_evaluator": (
        "AuthError",
        "EvalContext",
        "_gather_role_policies",
        "_permissions_boundary",
        "_resolve_condition_key",
        "enforce",
        "evaluate_resource_policy",
        "parse_policy_document",
        "resolve_principal",
    ),
    "ministack.core.lambda_runtime": (
        "_HOST_PROCESS_ENV",
        "_detect_runtime_binary",
        "_lock",
        "_workers",
        "execution_credentials",
        "zipfile",
    ),
    "ministack.core.responses": (
        "error_response_json",
        "get_account_id",
        "json_response",
        "request_scope",
    ),
    "ministack.core.router": ("SERVICE_PATTERNS",),
    "ministack.services.autoscaling": ("_ACTION_MAP", "_scheduled_actions"),
    "ministack.services.cloudwatch": (
        "_alarms",
        "_dims_key",
        "_dispatch_alarm_actions",
        "_evaluate_alarm",
        "_history_entries",
        "_metrics",
        "_set_alarm_state",
        "_ts_iso",
    ),
    "ministack.services.cloudwatch_logs": ("_log_groups",),
    "ministack.services.ec2": (
        "_ACTION_MAP",
        "_STUB_AMIS",
        "_ensure_defaults_initialized",
        "_error",
        "_instance_xml",
        "_instances",
        "_launch_instances_internal",
        "_launch_templates",
        "_matches_filters",
        "_network_interfaces",
        "_parse_filters",
        "_parse_member_list",
        "_resolve_iam_instance_profile",
        "_security_groups",
        "_subnets",
        "_tags",
        "_vpcs",
        "_xml",
    ),
    "ministack.services.eventbridge": ("_invoke_target", "_put_events"),
    "ministack.services.iam": ("_IAM_HANDLERS", "_instance_profiles", "_roles"),
    "ministack.services.kms": ("_create_alias", "_create_key", "_describe_key", "_resolve_key"),
    "ministack.services.lambda_svc": (
        "_acquire_execution_slot",
        "_add_permission",
        "_emit_lambda_logs",
        "_functions",
        "_get_account_settings",
        "_update_config",
    ),
    "ministack.services.route53": ("_records", "_zones"),
    "ministack.services.s3": (
        "_bucket_versioning",
        "_buckets",
        "_copy_object",
        "_delete_bucket_encryption",
        "_delete_bucket_tagging",
        "_error",
        "_get_object",
        "_head_object",
        "_object_versions",
        "_parse_range",
        "_put_bucket_encryption",
        "_put_bucket_tagging",
        "_qp",
        "_upload_part_copy",
    ),
    "ministack.services.secretsmanager": ("_put_secret_value", "_resolve", "_resource_policies", "_secrets"),
    "ministack.services.sns": ("_topics",),
    "ministack.services.ssm": (
        "_lookup_parameter",
        "_parameters",
        "_put_parameter",
        "_reserved_name_error",
        "_select_parameter",
    ),
    "ministack.services.sts": ("_sessions", "register_session"),
    "ministack.services.cloudformation.provisioners": (
        "_REPLACING_PROPERTIES",
        "_RESOURCE_HANDLERS",
        "_physical_name",
        "_S3_BUCKET_CONFIGURATIONS",
        "_cw_metric_alarm_record",
        "_ec2_sg_permissions",
    ),
    "ministack.services.cloudformation.custom_resource": ("_normalise_resource_properties",),
    "ministack.services.cloudformation.engine": ("_resolve_refs",),
    "ministack.services.cloudformation.changesets": ("_deploy_stack_async", "_parse_template"),
    "ministack.services.cloudformation": ("_exports", "_stack_events", "_stacks"),
    "ministack.services.cloudformation.handlers": (
        "_ACTION_HANDLERS",
        "_delete_stack_async",
        "_deploy_stack_async",
        "_error",
        "_imported_export_names",
        "_p",
        "_page",
        "_parse_template",
        "_resolve_stack",
        "_xml",
    ),
    "ministack.services.cloudformation.stacks": (
        "_add_event",
        "_evaluate_conditions",
        "_resolve_stack_outputs",
        "_revert_update",
        "_runs_on_worker_thread",
        "_sends_back_failed_update",
    ),
}


def check() -> None:
    """Make sure that this is the MiniStack that the lab was written for.

    Raises:
        SystemExit: it is not; the message names the version and what is missing.
    """
    missing = [
        f"{module}.{name}"
        for module, names in _NAMES.items()
        for name in names
        if not hasattr(importlib.import_module(module), name)
    ]
    if missing:
        found = importlib.metadata.version("ministack")
        raise SystemExit(
            f"lab: MiniStack {found} lacks {', '.join(missing)}; the lab needs ministack=={VERSION} "
            "(delete .cache/ministack-python* and start the lab again to install it)"
        )
