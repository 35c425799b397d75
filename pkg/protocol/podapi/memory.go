package podapi

// This file has what the injector and the sidecar agree on for a pod-level memory limit. The kubelet writes that
// limit into the cgroup of each container that has none, so a sidecar cannot tell it from a limit of its own.

// MemoryLimitVariable has the pod's limit in bytes, if the injector has given the sidecar none. It is a number, because a LimitRange
// can add a lower limit after the injection. It is no flag, because an older sidecar would refuse that.
const MemoryLimitVariable = "DAPR_POD_MEMORY_LIMIT"
