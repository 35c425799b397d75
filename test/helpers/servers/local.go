package servers

import (
	"errors"
	"os"

	"github.com/nats-io/nkeys"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// ReserveLocalPorts makes the local service of the directory use ports of FreePort for its broker and its authority. Call
// it before the first start of a service that the test kills. The system may give a port of its own choice to another
// test while the service is dead, and running sidecars would not find the new one.
func ReserveLocalPorts(directory string) error {
	user, err := nkeys.CreateUser()
	if err != nil {
		return err
	}
	key, keyErr := user.Seed()
	broker, brokerErr := FindPort()
	authority, authorityErr := FindPort()
	if err := errors.Join(keyErr, brokerErr, authorityErr, os.MkdirAll(directory, 0o700)); err != nil {
		return err
	}
	return localservice.Service{Broker: "127.0.0.1:" + broker, BrokerKey: string(key), Authority: "127.0.0.1:" + authority}.Write(directory)
}
