package doctor

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

func TestLostFilesOfTheLocalService(t *testing.T) {
	m := healthy(t)
	dir := m.Layout.LocalService()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(localservice.Status{Lost: []string{localservice.JobsData(dir)}})
	}))
	defer api.Close()
	release, err := localservice.Claim(dir)
	require.NoError(t, err)
	defer release()
	require.NoError(t, localservice.Service{PID: 7, API: api.Listener.Addr().String()}.Write(dir))

	found := of(t, m, "local")
	require.Len(t, found, 1)
	require.Equal(t, Error, found[0].Level)
	require.Contains(t, found[0].Found, "deleted or replaced while it was using them: "+localservice.JobsData(dir))
	require.Contains(t, found[0].Fix, "kill 7")
}
