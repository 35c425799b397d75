package record

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

type refusingChecker struct{}

func (refusingChecker) Fits(events, signatures int) error {
	return fmt.Errorf("%d events, %d signatures", events, signatures)
}

func (refusingChecker) CheckCertificate([]byte) error { return errors.New("certificate") }

func TestCheckImportedAsksAboutUnfinishedInstancesAndCertificates(t *testing.T) {
	m := metadata{first: 1}
	m.spans[history] = span{length: 3, extent: 3}
	m.spans[signatures] = span{length: 2, extent: 2}
	require.EqualError(t, CheckImported(refusingChecker{}, "metadata", m.encode(1)), "3 events, 2 signatures")
	m.last = 3
	require.NoError(t, CheckImported(refusingChecker{}, "metadata", m.encode(1)))
	require.EqualError(t, CheckImported(refusingChecker{}, "sigcert-000000", nil), "certificate")
}
