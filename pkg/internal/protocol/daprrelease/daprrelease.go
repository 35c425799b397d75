// Package daprrelease names the release of Dapr whose protocol this project implements. SDKs and tools compare it with
// the releases that they support, so they must get it instead of this project's version.
package daprrelease

// Version is that release, as a semantic version.
const Version = "1.19.0"
