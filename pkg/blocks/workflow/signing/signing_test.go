package signing_test

import (
	"crypto/ed25519"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/kit/crypto/pem"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/rotation"
)

const day = 24 * time.Hour

func caOptions(now time.Time) authority.Options {
	return authority.Options{ID: security.ID{TrustDomain: "local", Namespace: "default", AppID: security.Sentry}, Now: now}
}

func newBundle(t *testing.T) authority.Bundle {
	t.Helper()
	b, err := authority.New(caOptions(time.Now().Add(-30 * day)))
	require.NoError(t, err)
	return b
}

// sidecar is a Signer with its identity.
type sidecar struct {
	*signing.Signer
	t       *testing.T
	id      security.ID
	bundle  authority.Bundle
	svid    *x509svid.SVID
	anchors *security.Anchors
}

func (s *sidecar) GetX509SVID() (*x509svid.SVID, error) { return s.svid, nil }
func (s *sidecar) Anchors() *security.Anchors           { return s.anchors }

func newSidecar(t *testing.T, b authority.Bundle, namespace, appID string) *sidecar {
	t.Helper()
	s := &sidecar{t: t, id: security.ID{TrustDomain: "public", Namespace: namespace, AppID: appID}, bundle: b}
	var err error
	s.anchors, err = security.NewAnchors(b.Anchors)
	require.NoError(t, err)
	s.renew(time.Now())
	s.Signer = signing.New(signing.Options{AppID: appID, Namespace: namespace, Identity: s, Log: telemetry.Discard()})
	s.turn(true)
	return s
}

// renew gets a certificate that is valid for a day from a time.
func (s *sidecar) renew(from time.Time) {
	ca, err := authority.Parse(s.bundle, time.Now())
	require.NoError(s.t, err)
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(s.t, err)
	chain, err := ca.Sign(authority.Request{ID: s.id, Public: public, Now: from, TTL: day})
	require.NoError(s.t, err)
	s.svid = &x509svid.SVID{Certificates: chain, PrivateKey: private}
}

func withFeature(on bool) *resource.Settings {
	c := resource.NewConfiguration()
	c.Spec.Features = []resource.Feature{{Name: signing.Feature, Enabled: on}}
	return &resource.Settings{Configuration: c}
}

func (s *sidecar) turn(on bool) { require.NoError(s.t, s.Apply(s.t.Context(), withFeature(on))) }

// stored is a history as the store has it.
type stored struct {
	signing.Chain
	events [][]byte
}

func (h *stored) add(s *sidecar, events ...*protos.HistoryEvent) {
	added, encoded, err := s.Sign(h.Chain, len(h.events), events)
	require.NoError(s.t, err)
	h.events = append(h.events, encoded...)
	h.Signatures, h.Certificates = append(h.Signatures, added.Signatures...), append(h.Certificates, added.Certificates...)
}

func raised(at time.Time) *protos.HistoryEvent {
	return &protos.HistoryEvent{Timestamp: timestamppb.New(at), EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: "go"}}}
}

func TestTheFeatureNeedsMTLS(t *testing.T) {
	s := signing.New(signing.Options{AppID: "shop"})
	require.NoError(t, s.Err())
	require.NoError(t, s.Apply(t.Context(), withFeature(true)))
	require.ErrorContains(t, s.Err(), "mTLS is not configured")
	require.False(t, s.On())
}

func TestEveryChangeOfAHistoryIsFound(t *testing.T) {
	s := newSidecar(t, newBundle(t), "default", "shop")
	for seed := range uint64(10) {
		r := rand.New(rand.NewPCG(seed, 0))
		var h stored
		renewals := 0
		for turn := range 4 {
			if turn == 0 || r.IntN(2) == 0 {
				s.renew(time.Now())
				renewals++
			}
			// Events may be older or newer than the certificate.
			h.add(s, raised(time.Now()), raised(time.Now().Add(time.Duration(r.IntN(7)-3)*day)))
		}
		require.Len(t, h.Certificates, renewals)
		require.NoError(t, s.Verify(h.events, h.Chain), "seed %d", seed)

		for name, rows := range map[string]*[][]byte{"event": &h.events, "signature": &h.Signatures, "certificate": &h.Certificates} {
			whole, i := *rows, r.IntN(len(*rows))
			changed := slices.Clone(whole[i])
			changed[len(changed)-1] ^= 1
			for how, other := range map[string][][]byte{
				"changed": slices.Replace(slices.Clone(whole), i, i+1, changed), "removed": slices.Delete(slices.Clone(whole), i, i+1),
			} {
				*rows = other
				require.Error(t, s.Verify(h.events, h.Chain), "seed %d: %s %d %s", seed, name, i, how)
			}
			*rows = whole
		}
		require.ErrorIs(t, s.Verify(append(h.events, h.events[0]), h.Chain), signing.ErrTampered)
	}
}

func TestWhoMayHaveSignedAHistory(t *testing.T) {
	first := newBundle(t)
	shop := newSidecar(t, first, "default", "shop")
	var h stored
	h.add(shop, raised(time.Now()))
	rotated, err := rotation.Rotate(first, caOptions(time.Now()))
	require.NoError(t, err)
	pruned, err := rotation.Prune(rotated, time.Now())
	require.NoError(t, err)

	assert.ErrorIs(t, newSidecar(t, first, "default", "other").Verify(h.events, h.Chain), signing.ErrTampered)
	assert.ErrorIs(t, newSidecar(t, first, "other", "shop").Verify(h.events, h.Chain), signing.ErrTampered)
	err = newSidecar(t, pruned, "default", "shop").Verify(h.events, h.Chain)
	assert.ErrorIs(t, err, signing.ErrSetup)
	assert.Nil(t, signing.Failure(err), "the instance stays as it is")

	replica := newSidecar(t, rotated, "default", "shop")
	h.add(replica, raised(time.Now().Add(-day)))
	assert.NoError(t, replica.Verify(h.events, h.Chain))
	assert.NoError(t, shop.Verify(h.events, h.Chain), "a sidecar that knows only the old root")
}

func TestSigningIsFixedForAnInstance(t *testing.T) {
	s := newSidecar(t, newBundle(t), "default", "shop")
	var h stored
	h.add(s, raised(time.Now()))
	require.ErrorContains(t, s.Verify(h.events, signing.Chain{}), "1 unsigned history events")
	_, _, err := s.Sign(signing.Chain{}, 1, []*protos.HistoryEvent{raised(time.Now())})
	require.ErrorIs(t, err, signing.ErrSetup)

	s.turn(false)
	require.NoError(t, s.Verify(h.events, signing.Chain{}))
	require.ErrorContains(t, s.Verify(h.events, h.Chain), "signing cannot be disabled")
	_, _, err = s.Sign(h.Chain, 1, []*protos.HistoryEvent{raised(time.Now())})
	require.ErrorIs(t, err, signing.ErrSetup)
}

func TestAnExpiredCertificateSignsNothing(t *testing.T) {
	s := newSidecar(t, newBundle(t), "default", "shop")
	s.renew(time.Now().Add(-2 * day))
	_, _, err := s.Sign(signing.Chain{}, 0, []*protos.HistoryEvent{raised(time.Now())})
	require.ErrorContains(t, err, "certificate expired")
	require.Nil(t, signing.Failure(err))
}

func TestCondemned(t *testing.T) {
	end := func(failure *protos.TaskFailureDetails) *protos.HistoryEvent {
		return &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionCompleted{ExecutionCompleted: &protos.ExecutionCompletedEvent{
			WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED, FailureDetails: failure,
		}}}
	}
	mark := end(signing.Failure(signing.ErrTampered))
	assert.True(t, signing.Condemned([]*protos.HistoryEvent{raised(time.Now()), mark}))
	assert.False(t, signing.Condemned([]*protos.HistoryEvent{end(nil), mark}))
	assert.False(t, signing.Condemned([]*protos.HistoryEvent{mark, raised(time.Now())}))
}

var input = wrapperspb.String("1")

func scheduled(app string) *protos.HistoryEvent {
	return &protos.HistoryEvent{
		EventId: 7, Timestamp: timestamppb.New(time.Now().Add(-3 * day)), Router: &protos.TaskRouter{TargetAppID: &app},
		EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{
			Name: "charge", Input: input, HistoryPropagationScope: protos.HistoryPropagationScope_HISTORY_PROPAGATION_SCOPE_LINEAGE.Enum(),
		}},
	}
}

func TestAttestedActivities(t *testing.T) {
	b := newBundle(t)
	shop, bank := newSidecar(t, b, "default", "shop"), newSidecar(t, b, "default", "bank")
	result := func(by *sidecar) *protos.HistoryEvent {
		e := &protos.HistoryEvent{EventType: &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: 7}}}
		require.NoError(t, by.AttestActivity("order", "charge", input, e))
		return e
	}
	good := result(bank)
	chain, err := shop.Admit("order", scheduled("bank"), good, nil)
	require.NoError(t, err)
	require.Empty(t, good.GetTaskCompleted().GetSignerCertificate())
	known, err := signing.Foreign(nil, chain, nil, chain)
	require.NoError(t, err)
	require.Len(t, known, 1)
	_, err = shop.Admit("order", scheduled("bank"), good, known)
	require.NoError(t, err, "from the inbox, without its certificate")

	changed, asFailure := result(bank), result(bank).GetTaskCompleted()
	changed.GetTaskCompleted().Result = input
	off := newSidecar(t, b, "default", "bank")
	off.turn(false)
	for want, e := range map[string]*protos.HistoryEvent{
		"ioDigest mismatch":             changed,
		"needs the feature":             result(off),
		"the task was for the app bank": result(newSidecar(t, b, "default", "other")),
		"ns/other/bank":                 result(newSidecar(t, b, "other", "bank")),
		"missing or damaged":            good,
		"another outcome": {EventType: &protos.HistoryEvent_TaskFailed{TaskFailed: &protos.TaskFailedEvent{
			TaskScheduledId: 7, Attestation: asFailure.GetAttestation(), SignerCertificate: asFailure.GetSignerCertificate(),
		}}},
	} {
		_, err := shop.Admit("order", scheduled("bank"), e, nil)
		assert.ErrorIs(t, err, signing.ErrTampered, want)
		assert.ErrorContains(t, err, want)
	}
	_, err = shop.Admit("another order", scheduled("bank"), result(bank), nil)
	assert.ErrorContains(t, err, "instance ID mismatch")
	_, err = shop.Admit("order", nil, result(bank), nil)
	assert.ErrorContains(t, err, "has not scheduled it")
}

func TestAChildAttestsItsFirstInputAndADeepFailure(t *testing.T) {
	s := newSidecar(t, newBundle(t), "default", "shop")
	for _, first := range []*wrapperspb.StringValue{input, nil} {
		start := &protos.ExecutionStartedEvent{Input: first, ParentInstance: &protos.ParentInstanceInfo{TaskScheduledId: 7}}
		for range 2 {
			next := &protos.ExecutionStartedEvent{Input: wrapperspb.String("later"), ParentInstance: start.GetParentInstance()}
			require.NoError(t, s.KeepFirstInput(start, next))
			data, err := proto.Marshal(next)
			require.NoError(t, err)
			require.NoError(t, proto.Unmarshal(data, start))
		}
		var failure *protos.TaskFailureDetails
		for range 40 {
			failure = &protos.TaskFailureDetails{ErrorMessage: "no", InnerFailure: failure}
		}
		result := &protos.HistoryEvent{EventType: &protos.HistoryEvent_ChildWorkflowInstanceFailed{
			ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{TaskScheduledId: 7, FailureDetails: failure},
		}}
		require.NoError(t, s.AttestChild("order", signing.FirstInput(start), result))
		_, err := s.Admit("order", &protos.HistoryEvent{EventId: 7, EventType: &protos.HistoryEvent_ChildWorkflowInstanceCreated{
			ChildWorkflowInstanceCreated: &protos.ChildWorkflowInstanceCreatedEvent{Input: first},
		}}, result, nil)
		require.NoError(t, err)
	}
}

func TestALineageIsSignedByEachApp(t *testing.T) {
	b := newBundle(t)
	shop, bank := newSidecar(t, b, "default", "shop"), newSidecar(t, b, "default", "bank")
	var lineage *protos.PropagatedHistory
	for _, s := range []*sidecar{shop, bank} {
		var err error
		lineage, err = engine.PropagatedHistory(s.id.AppID, "order", []*protos.HistoryEvent{scheduled("bank")}, lineage)
		require.NoError(t, err)
		require.NoError(t, s.SignPropagated(lineage), "the event is older than the certificate")
	}
	chains, err := shop.VerifyPropagated(lineage)
	require.NoError(t, err)
	require.Len(t, chains, 2)

	lineage.GetChunks()[0].InstanceId = "another order"
	_, err = shop.VerifyPropagated(lineage)
	require.ErrorIs(t, err, signing.ErrTampered)
	shop.turn(false)
	_, err = shop.VerifyPropagated(lineage)
	require.NoError(t, err)
}

func TestCheckCertificatePredictsTheVerification(t *testing.T) {
	bundle := newBundle(t)
	source := newSidecar(t, bundle, "default", "shop")
	source.renew(time.Now().Add(-time.Hour))
	var h stored
	h.add(source, raised(time.Now()))

	other := newBundle(t)
	for text, target := range map[string]*sidecar{
		"in the namespace default": newSidecar(t, bundle, "production", "shop"),
		"add the source's root":    newSidecar(t, other, "default", "shop"),
	} {
		require.Error(t, target.Verify(h.events, h.Chain))
		require.ErrorContains(t, target.CheckCertificate(h.Certificates[0]), text)
	}
	other.Anchors = slices.Concat(other.Anchors, bundle.Anchors)
	target := newSidecar(t, other, "default", "shop")
	require.NoError(t, target.CheckCertificate(h.Certificates[0]))
	require.NoError(t, target.CheckCertificate([]byte("damaged")))
	h.add(target, raised(time.Now()))
	require.NoError(t, target.Verify(h.events, h.Chain))
}

func TestOnlyAWrongSignatureIsTampering(t *testing.T) {
	expired, err := authority.New(caOptions(time.Now().Add(-400 * day)))
	require.NoError(t, err)
	renewed, err := authority.Extend(expired, caOptions(time.Now().Add(-day)))
	require.NoError(t, err)
	shop := newSidecar(t, renewed, "default", "shop")
	// Earlier releases kept the expired issuer in the chain.
	issuers, err := pem.DecodePEMCertificates(expired.Issuer)
	require.NoError(t, err)
	shop.svid.Certificates = append(shop.svid.Certificates, issuers...)
	var h stored
	h.add(shop, raised(time.Now()))

	crowded := newBundle(t) // Package x509 gives up after 100 candidates.
	for range 100 {
		crowded.Anchors = append(crowded.Anchors, newBundle(t).Anchors...)
	}
	for _, b := range []authority.Bundle{newBundle(t), crowded} {
		other := newSidecar(t, b, "default", "shop")
		require.ErrorIs(t, other.Verify(h.events, h.Chain), signing.ErrSetup)
		require.ErrorContains(t, other.CheckCertificate(h.Certificates[0]), "does not trust")
		require.ErrorIs(t, other.Verify(append(h.events, h.events[0]), h.Chain), signing.ErrTampered)
	}
}

func TestHistoriesUnderARevokedRoot(t *testing.T) {
	old := newBundle(t)
	var h stored
	h.add(newSidecar(t, old, "default", "shop"), raised(time.Now()))
	next, err := rotation.Rotate(old, caOptions(time.Now().Add(-10*day)))
	require.NoError(t, err)
	for signedAfter, want := range map[time.Duration]error{-day: nil, time.Hour: nil, 2 * day: signing.ErrSetup} {
		b, err := authority.Revoke(next, old, time.Now().Add(-signedAfter))
		require.NoError(t, err)
		shop := newSidecar(t, b, "default", "shop")
		require.ErrorIs(t, shop.Verify(h.events, h.Chain), want, signedAfter)
		require.Equal(t, want == nil, shop.CheckCertificate(h.Certificates[0]) == nil, "an import")
	}
}
