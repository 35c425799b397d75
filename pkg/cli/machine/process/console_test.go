package process

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJavaGetsCtrlC(t *testing.T) {
	require.Equal(t, ctrlC, eventFor([]string{"java.exe"}))
	require.Equal(t, ctrlC, eventFor([]string{"cmd.exe", "conhost.exe", "JAVA.EXE"}), "below mvn.cmd")
	require.Equal(t, ctrlBreak, eventFor([]string{"cmd.exe", "node.exe", "notjava.exe"}))
}
