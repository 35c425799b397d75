package signing

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/historysigning"
	"github.com/dapr/kit/crypto/spiffe/signer"
	"google.golang.org/protobuf/proto"
)

// SignPropagated signs the last chunk of a history from engine.PropagatedHistory, which is this app's own.
// h may be nil.
func (s *Signer) SignPropagated(h *protos.PropagatedHistory) error {
	if s == nil || len(h.GetChunks()) == 0 {
		return nil
	}
	if !s.On() {
		s.warnSent.Do(func() {
			s.o.Log.Warn("propagating unsigned workflow history, which its receivers cannot verify; the feature " + Feature + " signs it")
		})
		return nil
	}
	if err := s.signChunk(h.GetChunks()[len(h.GetChunks())-1]); err != nil {
		return fmt.Errorf("sign the propagated history: %w", err)
	}
	return nil
}

func (s *Signer) signChunk(chunk *protos.PropagatedHistoryChunk) error {
	k, err := s.key()
	if err != nil {
		return err
	}
	events, last := chunk.GetRawEvents(), new(protos.HistoryEvent)
	if err := proto.Unmarshal(events[len(events)-1], last); err != nil {
		return err
	}
	if k.date(last) {
		if events[len(events)-1], err = historysigning.MarshalEvent(last); err != nil {
			return err
		}
	}
	signed, err := historysigning.Sign(k.signer(), historysigning.SignOptions{
		RawEvents:          events,
		PropagationContext: &historysigning.PropagationContext{InstanceID: chunk.GetInstanceId(), WorkflowName: chunk.GetWorkflowName()},
	})
	if err != nil {
		return err
	}
	return historysigning.BuildSignedChunk(chunk, [][]byte{signed.RawSignature}, [][]byte{signed.NewCert.GetCertificate()})
}

// Evidence returns the history that an access policy may believe: h, or nil if no signature of it was verified. With
// an error of VerifyPropagated, the call must be refused. It returns h then, so that no policy turns ErrSetup, which
// may pass, into a denial for good.
func (s *Signer) Evidence(h *protos.PropagatedHistory) (*protos.PropagatedHistory, error) {
	signers, err := s.VerifyPropagated(h)
	if err == nil && len(signers) == 0 {
		return nil, nil
	}
	return h, err
}

// VerifyPropagated checks that each chunk is signed by the app that it names, and returns the
// certificate chains that have signed. h may be nil. The error is ErrTampered or ErrSetup.
func (s *Signer) VerifyPropagated(h *protos.PropagatedHistory) ([][]byte, error) {
	if s == nil || h == nil {
		return nil, nil
	}
	if !s.On() {
		if slices.ContainsFunc(h.GetChunks(), func(c *protos.PropagatedHistoryChunk) bool { return len(c.GetRawSignatures()) > 0 }) {
			s.warnReceived.Do(func() {
				s.o.Log.Warn("a signed workflow history of another app is used without verification; the feature " + Feature + " verifies it")
			})
		}
		return nil, nil
	}
	var chains, signers [][]byte
	for _, chunk := range h.GetChunks() {
		chains = append(chains, chunk.GetSigningCertChains()...)
	}
	err := s.verifyUnderRoots(chains, func(verifier *signer.Signer) error {
		verified, err := historysigning.VerifyPropagatedHistory(historysigning.VerifyPropagationOptions{
			History: h, Signer: verifier, ExpectedNamespace: s.namespace,
		})
		if err == nil {
			signers = slices.SortedFunc(maps.Values(verified.VerifiedCerts), slices.Compare)
		}
		return err
	})
	if err != nil {
		return nil, failed("the propagated history", err)
	}
	return signers, nil
}
