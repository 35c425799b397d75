package runner

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheAddressOfDaprsContainerGivesWay(t *testing.T) {
	for address, want := range map[string]bool{
		"localhost": true, "127.0.0.1:50006": true, "[::1]:6060": true,
		"": false, "localhost:7000": false, "scheduler:50006": false, "localhost:50006,localhost:50007": false,
	} {
		require.Equal(t, want, isContainerAddress(withPort(address, 50006), 50006, 6060), address)
	}
}
