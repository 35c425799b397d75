package migration

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	pageKeys = 500
	// maxPageSize holds pageKeys of the 1.5 MiB that etcd takes by default, in base64.
	maxPageSize = 1 << 30
)

// etcd reads Dapr's jobs through etcd's JSON API, for which the CLI needs no library.
type etcd struct {
	dial           func(context.Context) (net.Conn, error)
	user, password string

	client *http.Client
	token  string
}

// export returns the jobs and their counters in the format of Dapr's "scheduler export".
func (e *etcd) export(ctx context.Context) ([]byte, error) {
	e.client = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return e.dial(ctx) }}}
	defer e.client.CloseIdleConnections()
	if e.user != "" {
		var login struct{ Token string }
		if err := e.call(ctx, "auth/authenticate", map[string]any{"name": e.user, "password": e.password}, &login); err != nil {
			return nil, err
		}
		e.token = login.Token
	}
	// In the user's own etcd, the jobs of a migration that was undone are still there.
	earlier, err := e.dir(ctx, schedulerapi.ExternalPrefix+"jobs")
	if err != nil {
		return nil, err
	}
	if len(earlier) > 0 {
		return nil, fmt.Errorf("etcd also has %s of an earlier installation of this program, which would fire again; delete them with: etcdctl del --prefix %s",
			quantity.Count(len(earlier), "job"), schedulerapi.ExternalPrefix)
	}
	var file struct{ Jobs, Counters map[string][]byte }
	if file.Jobs, err = e.dir(ctx, "dapr/jobs"); err != nil {
		return nil, err
	}
	if file.Counters, err = e.dir(ctx, "dapr/counters"); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = gob.NewEncoder(&out).Encode(file)
	return out.Bytes(), err
}

// dir returns the keys below NAME/ with their values.
func (e *etcd) dir(ctx context.Context, name string) (map[string][]byte, error) {
	all := make(map[string][]byte)
	from, end := []byte(name+"/"), []byte(name+"0") // "0" follows "/"
	for {
		var page struct {
			Kvs  []struct{ Key, Value []byte }
			More bool
		}
		if err := e.call(ctx, "kv/range", map[string]any{"key": from, "range_end": end, "limit": pageKeys}, &page); err != nil {
			return nil, err
		}
		for _, kv := range page.Kvs {
			all[string(kv.Key)] = kv.Value
			from = append(kv.Key, 0)
		}
		if !page.More || len(page.Kvs) == 0 {
			return all, nil
		}
	}
}

func (e *etcd) call(ctx context.Context, method string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/v3/"+method, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if e.token != "" {
		req.Header.Set("Authorization", e.token)
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return fmt.Errorf("read Dapr's etcd: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(resp.Body, 300)) // the status says enough without it
		return fmt.Errorf("read Dapr's etcd: %s", printable.Sprintf("%s: %s", resp.Status, bytes.TrimSpace(reason)))
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxPageSize)).Decode(response); err != nil {
		return fmt.Errorf("read Dapr's etcd: %w", err)
	}
	return nil
}
