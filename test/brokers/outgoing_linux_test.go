package brokers

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/smtp"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/webservice"
	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccounttest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// The clients share one test, so that they wait at the same time.
func TestCallsOfAVanishedServerFail(t *testing.T) {
	tier.Second(t, "waits for a silent peer")
	t.Parallel()
	vanish := func(w http.ResponseWriter, _ *http.Request) { servers.Vanish(t, w) }
	web := httptest.NewServer(http.HandlerFunc(vanish))
	defer web.Close()
	mail := servers.Relay(t, web.Listener.Addr().String(), func(client, server net.Conn) {
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		servers.Silence(t, client)
	})
	mailHost, mailPort, err := net.SplitHostPort(mail)
	require.NoError(t, err)
	kubernetes, err := serviceaccounttest.New(t, vanish).Open()
	require.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
	defer cancel()
	invoke := func(b bindings.OutputBinding, settings map[string]string) error {
		if err := b.Init(ctx, bindings.Metadata{Base: metadata.Base{Properties: settings}}); err != nil {
			return err
		}
		_, err := b.Invoke(ctx, &bindings.InvokeRequest{Operation: bindings.CreateOperation, Data: []byte("x")})
		return err
	}
	var group sync.WaitGroup
	defer group.Wait()
	for name, call := range map[string]func() error{
		"bindings.http": func() error { return invoke(webservice.New(nil), map[string]string{"url": web.URL}) },
		"bindings.smtp": func() error {
			return invoke(smtp.New(nil), map[string]string{"host": mailHost, "port": mailPort, "emailFrom": "a@example.com", "emailTo": "b@example.com", "subject": "x"})
		},
		"a model": func() error { return modelapi.New(web.URL, http.Header{}).Post(ctx, "x", new(any)) },
		"the API server": func() error {
			_, err := kubernetes.Get(ctx, "shop", "events", nil, "watch", "events")
			return err
		},
	} {
		group.Go(func() { t.Run(name, func(t *testing.T) { require.ErrorIs(t, call(), syscall.ETIMEDOUT) }) })
	}
}
