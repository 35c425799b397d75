package doctor

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/localservice"
)

func TestLostFilesOfTheLocalService(t *testing.T) {
	m := healthy(t)
	folder := m.Layout.LocalService()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(localservice.Status{Lost: []string{localservice.JobsData(folder)}})
	}))
	defer api.Close()
	release, err := localservice.Claim(folder)
	require.NoError(t, err)
	defer release()
	require.NoError(t, localservice.Service{PID: 7, API: api.Listener.Addr().String()}.Write(folder))

	found := of(t, m, "local")
	require.Len(t, found, 1)
	require.Equal(t, Error, found[0].Level)
	require.Contains(t, found[0].Found, "deleted or replaced while it was using them: "+localservice.JobsData(folder))
	require.Contains(t, found[0].Fix, "kill 7")
}
