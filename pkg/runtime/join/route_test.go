package join_test

import (
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestSessionsAreAdmittedAndEnded(t *testing.T) {
	t.Parallel()
	shop := start(t, "shop", rig.Given{Env: []string{joinable}, Args: []string{"--app-port", newSigner("pod").serve(t, "http")}})
	ada := hello("ada", "http")
	ada.TakeAll = true
	stale := shop.joinWith(ada, newSigner("stale").serve(t, "http"))
	shop.WaitLogOnce("the session ada of ada@laptop has started")
	current := shop.joinWith(ada, newSigner("ada").serve(t, "http"))
	require.ErrorIs(t, rig.Next(t, stale.ended), joinapi.ErrLost)
	require.Equal(t, "ada", shop.whoResponds("a=b"))

	for _, tt := range []struct {
		change  func(*joinapi.Hello)
		code    joinapi.Code
		message string
	}{
		{func(h *joinapi.Hello) { h.Name = "ada" }, joinapi.CodeNameTaken, `ada@laptop has a session named ada: choose another name with --session, or end that one with "dapr stop -k --session ada"`},
		{func(h *joinapi.Hello) { h.TakeAll = true }, joinapi.CodeAllTaken, `the session ada of ada@laptop takes all of shop: join without --take all, or end that one with "dapr stop -k --session ada"`},
		{func(h *joinapi.Hello) { h.AppID = "bank" }, joinapi.CodeWrongApp, "this is the sidecar of shop, not of bank"},
		{func(h *joinapi.Hello) { h.Protocol = "grpc" }, joinapi.CodeProtocol, "shop speaks http in the cluster, and the local app grpc: use --app-protocol http"},
		{func(h *joinapi.Hello) { h.Protocol = "ftp" }, joinapi.CodeMalformed, `"ftp" is not one of`},
		{func(h *joinapi.Hello) { h.Name = "Bob" }, joinapi.CodeMalformed, "lower-case"},
		{func(h *joinapi.Hello) { h.User = "bob\nlevel=error" }, joinapi.CodeMalformed, "printable"},
	} {
		h := hello("bob", "http")
		tt.change(&h)
		shop.refusesJoin(h, tt.code, tt.message)
	}

	var others []*laptop
	for i := 1; i < joinapi.MaxSessions; i++ {
		others = append(others, shop.joinWith(hello("s"+strconv.Itoa(i), ""), ""))
	}
	shop.refusesJoin(hello("bob", ""), joinapi.CodeFull, "which is the limit")
	all, err := joinapi.List(t.Context(), shop.dialAPI(), "")
	require.NoError(t, err)
	require.Len(t, all, joinapi.MaxSessions)
	assert.Equal(t, joinapi.Info{Name: "ada", User: "ada", Host: "laptop", TakeAll: true, Since: all[0].Since}, all[0])
	assert.NotZero(t, all[0].Since)

	require.NoError(t, joinapi.End(t.Context(), shop.dialAPI(), "", "ada", "bob@desk"))
	require.Equal(t, "pod", shop.whoResponds("dapr-session=ada"))
	require.Equal(t, joinapi.Errorf(joinapi.CodeEnded, "bob@desk has ended the session ada"), rig.Next(t, current.ended))
	shop.WaitLogOnce("the session ada of ada@laptop has ended: bob@desk has ended")
	shop.refusesJoin(ada, joinapi.CodeEnded, "run the command again")
	require.Equal(t, joinapi.CodeNotFound, joinapi.CodeOf(joinapi.End(t.Context(), shop.dialAPI(), "", "ada", "")))

	ada.Run = "the next run"
	local := newSigner("ada")
	shop.joinWith(ada, local.serve(t, "http"))
	var running sync.WaitGroup
	running.Go(func() {
		got, err := overHTTPWith(http.MethodPost, "x")(shop, "hold", "a=b")
		assert.NoError(t, err)
		assert.Equal(t, "ada", got, "a running call outlasts the signal")
	})
	rig.Next(t, local.held)
	running.Go(func() {
		shop.WaitLog("Dapr is shutting down")
		close(local.release)
	})
	shop.Stop()
	running.Wait()
	require.ErrorContains(t, rig.Next(t, others[0].ended), "the sidecar is stopping")
}

func TestRouteIsGuarded(t *testing.T) {
	t.Parallel()
	start(t, "plain", rig.Given{}).refusesJoin(hello("ada", ""), joinapi.CodeNoRoute, "had not opted in")
	for value, message := range map[string]string{joinapi.Variable + "=yes": "use true, holder or false", joinapi.IdleVariable + "=soon": "use a positive duration"} {
		env := []string{joinapi.Variable + "=" + joinapi.ModeHolder, value}
		s := rig.Launch(t, "shop", rig.Given{Env: env})
		assert.Equal(t, 1, s.Wait())
		assert.Contains(t, s.Log(), message)
	}

	const onlyInvoke = "  api:\n    allowed:\n    - {name: invoke, version: v1, protocol: http}\n"
	shop := start(t, "shop", rig.Given{Env: []string{joinable, "DAPR_API_TOKEN=secret"}, Config: configuration(onlyInvoke)})
	shop.refusesJoin(hello("ada", ""), joinapi.CodeToken, "API token")
	_, err := joinapi.List(t.Context(), shop.dialAPI(), "secret")
	require.NoError(t, err)

	upgrade := []string{"Dapr-Api-Token: secret", "Connection: Upgrade", "Upgrade: " + joinapi.Upgrade}
	for name, tt := range map[string]struct {
		body    string
		headers []string
	}{
		"no upgrade": {headers: upgrade[:1]},
		"a body":     {body: "a request", headers: upgrade},
		"a website":  {headers: append(upgrade[:3:3], "Origin: http://localhost")},
	} {
		a := shop.Call(http.MethodGet, joinapi.Path, tt.body, tt.headers...)
		assert.Equal(t, http.StatusForbidden, a.Status, name)
	}

	// Without a token, only the upgrade stands between a caller and a sidecar that invokes its own URL.
	open := start(t, "open", rig.Given{Env: []string{joinable}})
	open.Call(http.MethodGet, "/v1.0/invoke/"+url.PathEscape(open.URL)+"/method"+joinapi.Path, "", upgrade[1:]...).
		IsError(t, http.StatusForbidden, string(joinapi.CodeForbidden), "port forward")
}
