package testworld

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// Reopen reserves the ports of the stores in the directory of a kept environment, until release is called. A store whose
// port is taken by now moves to another one. Reopen leaves other runtime directories alone, and those that are open already.
func Reopen(l layout.Layout) (release func(), err error) {
	var reservations []io.Closer
	release = func() {
		for _, r := range reservations {
			_ = r.Close() // The socket has no data to lose.
		}
	}
	service := l.LocalService()
	if !layout.Exists(testapi.KeptAppsFolder(l.Root)) || localservice.Running(service) {
		return release, nil
	}
	// Without its description, the service lets the system choose the port of the broker.
	if err := (localservice.Service{}).Write(service); err != nil {
		return nil, err
	}
	stores, _ := os.ReadDir(filepath.Dir(localservice.RedisData(service, 0))) // An environment may have no store.
	for _, store := range stores {
		port, err := strconv.Atoi(store.Name())
		if err != nil {
			continue
		}
		reservation, err := reserveStore(l, port)
		if err != nil {
			release()
			return nil, fmt.Errorf("move the kept store from the port %d, which another program uses: %w", port, err)
		}
		reservations = append(reservations, reservation)
	}
	return release, nil
}

// reserveStore reserves the port of a store, or moves the store.
func reserveStore(l layout.Layout, port int) (io.Closer, error) {
	if reservation, err := reserve(port); err == nil {
		return reservation, nil
	}
	free, reservation, err := reserveAny()
	if err != nil {
		return nil, err
	}
	if err := moveStore(l, port, free); err != nil {
		_ = reservation.Close() // The socket has no data to lose.
		return nil, err
	}
	return reservation, nil
}

// moveStore gives the data of a store and its components another port. The data has both names in between, so a kill loses nothing.
func moveStore(l layout.Layout, from, to int) error {
	data := localservice.RedisData(l.LocalService(), from)
	if err := os.Link(data, localservice.RedisData(l.LocalService(), to)); err != nil {
		return err
	}
	files, err := os.ReadDir(l.Components())
	if err != nil {
		return err
	}
	for _, f := range files {
		path := filepath.Join(l.Components(), f.Name())
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		text = bytes.ReplaceAll(text, []byte(strconv.Quote(loopback(from))), []byte(strconv.Quote(loopback(to))))
		if err := atomicfile.WriteFile(path, text, 0o600); err != nil {
			return err
		}
	}
	return os.Remove(data)
}
