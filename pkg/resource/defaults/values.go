package defaults

import (
	"strconv"
	"time"
)

// MaxBodySize is the size limit of a request body or a gRPC message, in bytes. It is a whole number of MiB.
const MaxBodySize = 4 << 20

// MaxBodySizeText returns MaxBodySize as a value of --max-body-size.
func MaxBodySizeText() string { return strconv.Itoa(MaxBodySize>>20) + "Mi" }

// The settings of the app's health check, in the units of their flags. They also apply to a flag that is 0.
const (
	AppHealthIntervalSeconds = 5
	AppHealthTimeoutMillis   = 500
	// AppHealthThreshold is how many probes in a row must fail before the app is unhealthy.
	AppHealthThreshold = 3
)

// WorkloadCertTTL is the lifetime of the certificate of a sidecar or a service. The chart's values.yaml has to repeat
// the value, and a test compares the two.
const WorkloadCertTTL = 24 * time.Hour
