// Package direct carries calls between two sidecars of this project without gRPC, which takes much less
// CPU time. The messages are the same. A sidecar advertises in the gRPC response header
// capability.DirectCallsKey that it accepts direct connections, on the same port and with the same TLS settings.
//
// The client begins a connection with a preface. Then both sides send a frame kindHello. The one from
// the client holds the secret of the called sidecar, if that has one. Then the client sends one request
// at a time and waits for the response. Requests with a streamed body use gRPC.
package direct

// preface has the version of the protocol. HTTP/2, and so gRPC, begins with other bytes.
const preface = "DAPR/1\r\n"
