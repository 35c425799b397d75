package capability

// DaprRelease is the release of Dapr whose protocol this project implements. SDKs and tools compare the value with the
// releases that they support, so they must get it instead of this project's version.
const DaprRelease = "1.19.0"
