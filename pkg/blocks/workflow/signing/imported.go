package signing

import (
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/security"
)

// CheckCertificate returns why this sidecar would reject the signatures of a certificate from another installation, and
// what the user can change. row is one of Chain.Certificates. A damaged row passes, because no setting would help.
func (s *Signer) CheckCertificate(row []byte) error {
	var stored protos.SigningCertificate
	_ = proto.Unmarshal(row, &stored)
	chain, _ := x509.ParseCertificates(stored.GetCertificate())
	if !s.On() || len(chain) == 0 || len(chain[0].URIs) == 0 {
		return nil
	}
	id, err := security.ParseID(chain[0].URIs[0].String())
	if err == nil && (id.Namespace != s.namespace || id.AppID != s.o.AppID) {
		return fmt.Errorf("its history is signed for the app %s in the namespace %s, and signatures cannot move: "+
			"import into that namespace, or let the signed instances end and purge them before the export", id.AppID, id.Namespace)
	}
	from, _ := validity(chain)
	if errors.Is(s.verifyChain(stored.GetCertificate(), from), errUntrusted) {
		return errors.New("its history is signed under a root certificate that the target does not trust: " +
			"add the source's root to the target's trust anchors, or let the signed instances end and purge them before the export")
	}
	return nil
}
