package sidecarapi

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWrongVerbIsToldTheRightOne(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /v1.0/invoke/shop/method/cart", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)
	defer server.Close()

	_, err := At(server.Listener.Addr().String()).Invoke(t.Context(), Call{AppID: "shop", Method: "cart", Verb: "POST"})
	require.ErrorContains(t, err, "the route takes the verb PUT")
}
