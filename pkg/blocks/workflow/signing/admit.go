package signing

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/historysigning"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/security"
)

// trustedChains limits the remembered certificates of those who attest.
const trustedChains = 256

// Admit checks the attestation of the result of an activity or a child against the event that has
// scheduled it. It must be from the app that was called, or from this one, which fails the tasks that
// it cannot send. known are the instance's rows from Foreign.
//
// Admit removes the certificate chain from the result and returns it, for Foreign. It accepts other
// events, and everything while the Signer is off. The error is ErrTampered or ErrSetup.
func (s *Signer) Admit(instanceID string, scheduled, result *protos.HistoryEvent, known [][]byte) ([]byte, error) {
	if !s.On() {
		return nil, nil
	}
	c, ok := claimOf(result)
	if !ok {
		return nil, nil
	}
	began, chain := time.Now(), *c.chain
	if len(chain) == 0 {
		chain = findForeign(known, c.signerDigest())
	}
	err := s.verifyClaim(instanceID, scheduled, c, chain)
	s.metrics.countVerified(c.kind, err, time.Since(began))
	if errors.Is(err, errNotScheduled) {
		return nil, fmt.Errorf("%w, which points to state store tampering: there is a result for the %s %d, but %w", ErrTampered, c.kind, c.task, err)
	}
	if err != nil {
		return nil, failed(fmt.Sprintf("the result of the %s %d", c.kind, c.task), err)
	}
	*c.chain = nil
	return chain, nil
}

var errNotScheduled = errors.New("the signed history has not scheduled it")

// claim is what a result says. Only the attestation of its kind is set.
type claim struct {
	kind      string
	task      int32
	completed bool
	chain     *[]byte // the field of the event
	activity  historysigning.VerifyActivityOptions
	child     historysigning.VerifyChildOptions
}

func claimOf(result *protos.HistoryEvent) (claim, bool) {
	switch t := result.GetEventType().(type) {
	case *protos.HistoryEvent_TaskCompleted:
		e := t.TaskCompleted
		return claim{kind: kindActivity, task: e.GetTaskScheduledId(), completed: true, chain: &e.SignerCertificate,
			activity: historysigning.VerifyActivityOptions{Attestation: e.GetAttestation(), ClaimedOutput: e.GetResult()}}, true
	case *protos.HistoryEvent_TaskFailed:
		e := t.TaskFailed
		return claim{kind: kindActivity, task: e.GetTaskScheduledId(), chain: &e.SignerCertificate,
			activity: historysigning.VerifyActivityOptions{Attestation: e.GetAttestation(), ClaimedFailure: e.GetFailureDetails()}}, true
	case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
		e := t.ChildWorkflowInstanceCompleted
		return claim{kind: kindChild, task: e.GetTaskScheduledId(), completed: true, chain: &e.SignerCertificate,
			child: historysigning.VerifyChildOptions{Attestation: e.GetAttestation(), ClaimedOutput: e.GetResult()}}, true
	case *protos.HistoryEvent_ChildWorkflowInstanceFailed:
		e := t.ChildWorkflowInstanceFailed
		return claim{kind: kindChild, task: e.GetTaskScheduledId(), chain: &e.SignerCertificate,
			child: historysigning.VerifyChildOptions{Attestation: e.GetAttestation(), ClaimedFailure: e.GetFailureDetails()}}, true
	}
	return claim{}, false
}

// signerDigest returns the digest of the chain that the attestation names, or nil.
func (c claim) signerDigest() []byte {
	if c.kind == kindActivity {
		var payload protos.ActivityCompletionAttestationPayload
		_ = proto.Unmarshal(c.activity.Attestation.GetPayload(), &payload) // verifyClaim reports it
		return payload.GetSignerCertDigest()
	}
	var payload protos.ChildCompletionAttestationPayload
	_ = proto.Unmarshal(c.child.Attestation.GetPayload(), &payload)
	return payload.GetSignerCertDigest()
}

func (s *Signer) verifyClaim(instanceID string, scheduled *protos.HistoryEvent, c claim, chain []byte) error {
	task, child := scheduled.GetTaskScheduled(), scheduled.GetChildWorkflowInstanceCreated()
	switch {
	case c.kind == kindActivity && task == nil, c.kind == kindChild && child == nil:
		return errNotScheduled
	case c.activity.Attestation == nil && c.child.Attestation == nil:
		return errNoAttestation
	}
	if err := s.trust(chain, scheduled); err != nil {
		return err
	}
	var completed bool
	if c.kind == kindActivity {
		o := c.activity
		o.Signer, o.SignerCertDER, o.ChainOfTrustVerifiedExternally = s.verifier, chain, true
		o.ExpectedParentInstanceId, o.ExpectedParentTaskScheduledId = instanceID, scheduled.GetEventId()
		o.ExpectedActivityName, o.ClaimedInput = task.GetName(), task.GetInput()
		payload, err := historysigning.VerifyActivityAttestation(o)
		if err != nil {
			return err
		}
		completed = payload.GetTerminalStatus() == protos.ActivityTerminalStatus_ACTIVITY_TERMINAL_STATUS_COMPLETED
	} else {
		o := c.child
		o.Signer, o.SignerCertDER, o.ChainOfTrustVerifiedExternally = s.verifier, chain, true
		o.ExpectedParentInstanceId, o.ExpectedParentTaskScheduledId, o.ClaimedInput = instanceID, scheduled.GetEventId(), child.GetInput()
		payload, err := historysigning.VerifyChildAttestation(o)
		if err != nil {
			return err
		}
		completed = payload.GetTerminalStatus() == protos.TerminalStatus_TERMINAL_STATUS_COMPLETED
	}
	// The library would take the attestation of an empty result for that of any failure.
	if completed != c.completed {
		return errors.New("the attestation is for another outcome")
	}
	return nil
}

// trustedChain is a certificate chain that leads to one of the roots.
type trustedChain struct {
	leaf  *x509.Certificate
	until time.Time
	roots []*x509.Certificate
}

// trust checks that a chain may attest the result of a task. It must have been valid at some time since
// the task was scheduled: the time in a result is not signed, and a result may arrive late.
func (s *Signer) trust(chain []byte, scheduled *protos.HistoryEvent) error {
	anchors := s.o.Identity.Anchors().Certificates()
	cached, _ := s.trusted.Get(string(chain))
	t, hit := cached.(trustedChain)
	hit = hit && slices.Equal(t.roots, anchors)
	s.metrics.countCache(hit)
	if !hit {
		certs, err := x509.ParseCertificates(chain)
		if err != nil || len(certs) == 0 {
			return errors.New("the certificate of the attestation is missing or damaged")
		}
		from, until := validity(certs)
		if err := s.verifyChain(chain, from); err != nil {
			return err
		}
		t = trustedChain{certs[0], until, anchors}
		s.trusted.Add(string(chain), t)
	}
	// A turn with a clock that runs ahead must not outdate a certificate that is valid now.
	if scheduled.GetTimestamp().AsTime().After(t.until) && time.Now().After(t.until) {
		return fmt.Errorf("the certificate of the attestation expired at %s, before the task was scheduled", t.until.Format(time.RFC3339))
	}
	called := cmp.Or(scheduled.GetRouter().GetTargetAppID(), s.o.AppID)
	id, err := security.ParseID(t.leaf.URIs[0].String()) // a trusted chain has exactly one
	if err == nil && (id.Namespace != s.namespace || id.AppID != called && id.AppID != s.o.AppID) {
		return fmt.Errorf("it is attested by %s, and the task was for the app %s", id, called)
	}
	return err
}

// Foreign returns the rows to add to known, the encoded ExternalSigningCertificate messages of an
// instance, so that they have each of the certificate chains once. A chain may be nil.
func Foreign(known [][]byte, chains ...[]byte) ([][]byte, error) {
	var added [][]byte
	for _, chain := range chains {
		if len(chain) == 0 {
			continue
		}
		row, err := proto.Marshal(&protos.ExternalSigningCertificate{Digest: historysigning.CertDigest(chain), Certificate: chain})
		if err != nil {
			return nil, err
		}
		same := func(other []byte) bool { return bytes.Equal(row, other) }
		if !slices.ContainsFunc(known, same) && !slices.ContainsFunc(added, same) {
			added = append(added, row)
		}
	}
	return added, nil
}

func findForeign(known [][]byte, digest []byte) []byte {
	for _, row := range known {
		var c protos.ExternalSigningCertificate
		if proto.Unmarshal(row, &c) == nil && bytes.Equal(c.GetDigest(), digest) {
			return c.GetCertificate()
		}
	}
	return nil
}
