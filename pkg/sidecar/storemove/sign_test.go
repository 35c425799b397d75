package storemove_test

import (
	"crypto/ed25519"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/sidecar/storemove"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

type identity struct {
	svid    *x509svid.SVID
	anchors *security.Anchors
}

func (i identity) GetX509SVID() (*x509svid.SVID, error) { return i.svid, nil }
func (i identity) Anchors() *security.Anchors           { return i.anchors }

func newSigner(t *testing.T) *signing.Signer {
	t.Helper()
	id := security.ID{TrustDomain: "public", Namespace: "default", AppID: security.Sentry}
	bundle, err := authority.New(authority.Options{ID: id, Now: time.Now()})
	require.NoError(t, err)
	ca, err := authority.Parse(bundle, time.Now())
	require.NoError(t, err)
	anchors, err := security.NewAnchors(bundle.Anchors)
	require.NoError(t, err)
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	id.AppID = "shop"
	chain, err := ca.Sign(authority.Request{ID: id, Public: public, Now: time.Now(), TTL: time.Hour})
	require.NoError(t, err)
	svid := &x509svid.SVID{Certificates: chain, PrivateKey: private}
	signer := signing.New(signing.Options{AppID: "shop", Namespace: "default", Identity: identity{svid, anchors}, Log: telemetry.Discard()})
	config := resource.NewConfiguration()
	config.Spec.Features = []resource.Feature{{Name: signing.Feature, Enabled: true}}
	require.NoError(t, signer.Apply(t.Context(), &resource.Settings{Configuration: config}))
	return signer
}

// oldEvents parses events, and dates them before the signer's certificate, as in a real import.
func oldEvents(t *testing.T, texts ...string) (events []*protos.HistoryEvent) {
	t.Helper()
	for _, text := range texts {
		e := new(protos.HistoryEvent)
		require.NoError(t, protojson.Unmarshal([]byte(text), e))
		e.Timestamp = timestamppb.New(time.Now().AddDate(0, -1, 0))
		events = append(events, e)
	}
	return events
}

func TestSigningAttestsTheResultsInTheInbox(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		signer := newSigner(t)
		records := record.New(s.states, reservedactor.Type("default", "shop", reservedactor.Workflow), record.Options{KeepRaw: true})
		routes := storemove.NewTransfer(storemove.App{Namespace: "default", ID: "shop", States: s.states}, signer).Routes()
		route := routes[slices.IndexFunc(routes, func(r httpapi.Route) bool { return r.Path == stateapi.SignPath })]
		sign := func(id string, inbox ...string) error {
			history := oldEvents(t,
				`{"executionStarted": {"name": "order"}}`,
				`{"eventId": 0, "taskScheduled": {"name": "charge", "input": "15"}}`,
				`{"eventId": 1, "childWorkflowInstanceCreated": {"name": "ship", "input": "2"}}`,
				`{"eventId": 2, "timerCreated": {}}`)
			require.NoError(t, records.Commit(t.Context(), record.Blank(id), record.Change{History: history, Inbox: oldEvents(t, inbox...)}))
			return route.Handler(httptest.NewRecorder(), httptest.NewRequest("POST", route.Path, strings.NewReader(`["`+id+`"]`)))
		}

		require.NoError(t, sign("a",
			`{"taskCompleted": {"taskScheduledId": 0, "result": "true"}}`,
			`{"childWorkflowInstanceFailed": {"taskScheduledId": 1, "failureDetails": {"errorMessage": "no stock"}}}`,
			`{"timerFired": {"timerId": 2}}`,
			`{"eventRaised": {"name": "approval"}}`))
		in, err := records.Load(t.Context(), "a")
		require.NoError(t, err)
		require.NoError(t, signer.Verify(in.RawHistory, signing.Chain{Signatures: in.Signatures, Certificates: in.Certificates}))
		require.Len(t, in.Inbox, 4)
		for i, result := range in.Inbox[:2] {
			_, err := signer.Admit("a", in.History[i+1], result, in.ExternalCertificates)
			require.NoError(t, err)
		}

		require.ErrorContains(t, sign("b", `{"taskCompleted": {"taskScheduledId": 7}}`), "a result for the step 7, which its history lacks")
	})
}
