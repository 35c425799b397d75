package symptom

// ExposurePath is the health check of an app that has a host name. It passes once the app is up, and keeps the sidecar's
// routes closed to others. Each parameter "prefix" is a path that the host name publishes. Without one, it publishes all.
//
// The status is 412 if the app leaves routes open, which waiting does not cure. A sidecar of an earlier release
// responds with 404, so it lets no app pass.
const ExposurePath = "/v1.0/healthz/exposure"
