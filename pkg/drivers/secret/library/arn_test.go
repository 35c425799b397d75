package library

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesOfASecretInAWS(t *testing.T) {
	const prefix = "arn:aws:secretsmanager:us-east-1:123456789012:secret:"
	for name, same := range map[string]bool{"db": true, prefix + "db": true, prefix + "db-AbCdEf": true, "d": false, prefix + "other": false} {
		require.Equal(t, same, isARNOf(prefix+"db-AbCdEf", name), name)
	}
}
