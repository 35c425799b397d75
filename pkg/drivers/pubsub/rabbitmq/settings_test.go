package rabbitmq

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyATemporaryConsumerLosesItsQueueByDefault(t *testing.T) {
	for _, tt := range []struct {
		written                      string
		temporary, queues, exchanges bool
	}{
		{exchanges: true},
		{temporary: true, queues: true, exchanges: true},
		{written: "false", temporary: true},
		{written: "true", queues: true, exchanges: true},
	} {
		properties := make(map[string]string)
		if tt.written != "" {
			properties["deletedWhenUnused"] = tt.written
		}
		s, err := readSettings(properties, tt.temporary)
		require.NoError(t, err)
		require.Equal(t, []bool{tt.queues, tt.exchanges}, []bool{s.DeletedWhenUnused, !s.permanenceChosen}, "%+v", tt)
	}
}
