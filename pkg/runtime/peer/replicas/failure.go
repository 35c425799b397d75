package replicas

import (
	"errors"

	"google.golang.org/grpc/status"
)

// failure is an error that one replica has returned.
type failure struct {
	error
	address string
}

func (f failure) Unwrap() error { return f.error }

// GRPCStatus keeps the message of the status, which gRPC would replace with the text of a wrapping error.
func (f failure) GRPCStatus() *status.Status { return status.Convert(f.error) }

// From returns an error that also has the address of the replica that has sent it.
func From(address string, err error) error { return failure{err, address} }

// Sender returns the address that From has added to an error.
func Sender(err error) (address string, ok bool) {
	f, ok := errors.AsType[failure](err)
	return f.address, ok
}
