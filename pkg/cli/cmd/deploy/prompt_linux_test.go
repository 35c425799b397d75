package deploy

import (
	"context"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestThePromptHasNoEchoAndRestoresIt(t *testing.T) {
	for typed, want := range map[string]string{"hunter2\r": "", "-----BEGIN KEY-----\r": "--from-file", "": "canceled"} {
		keyboard, terminal, err := pty.Open()
		require.NoError(t, err)
		t.Cleanup(func() { keyboard.Close(); terminal.Close() })
		fd := int(terminal.Fd())
		echoes := func() bool {
			state, err := unix.IoctlGetTermios(fd, unix.TCGETS)
			return err == nil && state.Lflag&unix.ECHO != 0
		}
		ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
		t.Cleanup(interrupt)
		go func() {
			for echoes() && ctx.Err() == nil {
				time.Sleep(time.Millisecond)
			}
			if keyboard.WriteString(typed); typed == "" {
				interrupt()
			}
		}()
		line, err := readWithoutEcho(ctx, fd)
		require.True(t, echoes())
		if want != "" {
			require.ErrorContains(t, err, want)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "hunter2", string(line))
	}
}
