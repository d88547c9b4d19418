"""Validates the ServiceMonitor and the PrometheusRule on standard input against the Prometheus Operator's schemas."""

import importlib
import sys

# Only the environment of .ci/trials/kubernetes has these packages, so they are not imported by name for the type checker.
yaml = importlib.import_module("yaml")
models = importlib.import_module("cloudcoil.models.prometheus_operator.v1")

objects = {one["kind"]: one for one in yaml.safe_load_all(sys.stdin) if one}
for kind in ["ServiceMonitor", "PrometheusRule"]:
    # The models drop unknown fields, which the comparison notices.
    known = getattr(models, kind).model_validate(objects[kind]).model_dump(mode="json", by_alias=True, exclude_unset=True)
    if known["spec"] != objects[kind]["spec"]:
        sys.exit(f"the {kind} has fields that the Prometheus Operator does not know")
    print(f"The {kind} is valid.")
