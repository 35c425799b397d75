package signing

import (
	"errors"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/historysigning"
	"github.com/dapr/kit/crypto/spiffe/signer"
	"google.golang.org/protobuf/proto"
)

// TamperedType is the error type of an instance that has failed because of ErrTampered.
const TamperedType = "DAPR_WORKFLOW_HISTORY_TAMPERED"

// Chain is the stored rows that sign a history.
type Chain struct {
	// Signatures are encoded HistorySignature messages, one for each turn.
	Signatures [][]byte
	// Certificates are encoded SigningCertificate messages.
	Certificates [][]byte
}

func (c Chain) certificates() ([]*protos.SigningCertificate, error) {
	all := make([]*protos.SigningCertificate, len(c.Certificates))
	for i, row := range c.Certificates {
		all[i] = new(protos.SigningCertificate)
		if err := proto.Unmarshal(row, all[i]); err != nil {
			return nil, fmt.Errorf("certificate %d: %w", i, err)
		}
	}
	return all, nil
}

// Fits returns ErrSetup if a stored history of so many events and signatures is signed and the Signer
// is off, or the reverse. Events are never signed afterwards, because they may have been changed.
func (s *Signer) Fits(events, signatures int) error { return fits(s.On(), events, signatures) }

func fits(on bool, events, signatures int) error {
	switch {
	case on && events > 0 && signatures == 0:
		return fmt.Errorf("%w: the instance has %d unsigned history events, and signing cannot be enabled for an existing instance; "+
			"turn the feature %s off until it has ended, or purge it", ErrSetup, events, Feature)
	case !on && signatures > 0:
		return fmt.Errorf("%w: the instance is signed, and signing cannot be disabled for an existing instance; "+
			"turn the feature %s on again, or purge it", ErrSetup, Feature)
	}
	return nil
}

// Verify checks that c signs exactly these stored events, with certificates of this app. The error is
// ErrTampered or ErrSetup.
func (s *Signer) Verify(events [][]byte, c Chain) error {
	on := s.On()
	if err := fits(on, len(events), len(c.Signatures)); err != nil || !on {
		return err
	}
	certs, err := c.certificates()
	if err != nil {
		return failed("the history", err)
	}
	chains := make([][]byte, len(certs))
	for i, cert := range certs {
		chains[i] = cert.GetCertificate()
	}
	var used map[uint64]struct{}
	err = s.verifyUnderRoots(chains, func(verifier *signer.Signer) (err error) {
		used, err = historysigning.VerifyChain(historysigning.VerifyChainOptions{
			RawSignatures: c.Signatures, Certs: certs, AllRawEvents: events, Signer: verifier,
		})
		return err
	})
	if err != nil {
		return failed("the history", err)
	}
	for i := range used {
		if err := historysigning.VerifyCertAppIdentity(certs[i].GetCertificate(), s.o.AppID, s.namespace); err != nil {
			return failed("the history", err)
		}
	}
	return nil
}

// Sign signs events that follow the first stored ones, which c signs. It returns the rows to add to c,
// and the bytes that must be stored for the events. It may change the time of the last event. It
// returns nothing if the Signer is off, and ErrSetup as Fits does.
func (s *Signer) Sign(c Chain, stored int, events []*protos.HistoryEvent) (added Chain, encoded [][]byte, err error) {
	on := s.On()
	if err := fits(on, stored, len(c.Signatures)); err != nil || !on || len(events) == 0 {
		return Chain{}, nil, err
	}
	if added, encoded, err = s.sign(c, stored, events); err != nil {
		return Chain{}, nil, fmt.Errorf("sign the history: %w", err)
	}
	return added, encoded, nil
}

func (s *Signer) sign(c Chain, stored int, events []*protos.HistoryEvent) (added Chain, encoded [][]byte, err error) {
	k, err := s.key()
	if err != nil {
		return added, nil, err
	}
	k.date(events[len(events)-1])
	o := historysigning.SignOptions{RawEvents: make([][]byte, len(events)), StartEventIndex: uint64(stored)}
	for i, e := range events {
		if o.RawEvents[i], err = historysigning.MarshalEvent(e); err != nil {
			return added, nil, err
		}
	}
	if o.ExistingCerts, err = c.certificates(); err != nil {
		return added, nil, err
	}
	if n := len(c.Signatures); n > 0 {
		o.PreviousSignatureRaw = c.Signatures[n-1]
	}
	signed, err := historysigning.Sign(k.signer(), o)
	if err != nil {
		return added, nil, err
	}
	added.Signatures = [][]byte{signed.RawSignature}
	if signed.NewCert != nil {
		row, err := proto.Marshal(signed.NewCert)
		if err != nil {
			return added, nil, err
		}
		added.Certificates = [][]byte{row}
	}
	return added, o.RawEvents, nil
}

// Failure returns the failure with which an instance ends after ErrTampered, and nil for other errors.
func Failure(err error) *protos.TaskFailureDetails {
	if !errors.Is(err, ErrTampered) {
		return nil
	}
	return &protos.TaskFailureDetails{ErrorType: TamperedType, ErrorMessage: err.Error(), IsNonRetriable: true}
}

// Condemned reports whether a history has ended with a Failure, and has no other end. That event is not
// signed, and nothing before it can be trusted.
func Condemned(history []*protos.HistoryEvent) bool {
	for i, e := range history {
		if end := e.GetExecutionCompleted(); end != nil {
			return i == len(history)-1 && end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED &&
				end.GetFailureDetails().GetErrorType() == TamperedType
		}
	}
	return false
}
