package stateapi

// An import that signs unsigned histories calls AllowUnsignedPath before CheckRows, and SignPath after CompareRows.
const (
	// AllowUnsignedPath is a POST without bodies, after which the sidecar accepts the unsigned histories that it can
	// sign. It fails if the app does not sign.
	AllowUnsignedPath = "/v1.0-alpha1/transfer/allow-unsigned"
	// SignPath is a POST of a JSON array of instance IDs. It signs the unsigned ones, and responds with their number.
	SignPath = "/v1.0-alpha1/transfer/sign"
)
