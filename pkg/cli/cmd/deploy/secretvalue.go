package deploy

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	// maxSecretBytes limits a value. Linux starts no program with a variable of twice that size.
	maxSecretBytes = 64 << 10
	// maxTypedBytes limits a value at the prompt. The terminal of Linux cuts a longer line without a sign.
	maxTypedBytes = 4094
	// generatedBytes is the size of a key for AES-256.
	generatedBytes = 32
)

// readValue returns the value of a secret from the file, the prompt or standard input, or a new one. Its errors have no
// part of it.
func (opts *secretsOptions) readValue(ctx context.Context, prompt string) (string, error) {
	if opts.newFile != "" {
		return opts.generateValue()
	}
	streams := opts.IOStreams
	terminal, isFile := streams.In.(*os.File)
	var text []byte
	var err error
	switch {
	case opts.file != "" && opts.file != "-":
		text, err = textfile.Read(opts.file)
	case streams.IsStdinTTY() && isFile:
		fmt.Fprint(streams.ErrOut, printable.Line(prompt))
		text, err = readWithoutEcho(ctx, int(terminal.Fd()))
		fmt.Fprintln(streams.ErrOut)
	default:
		text, err = untilInterrupted(ctx, func() ([]byte, error) { return textfile.ReadAll(streams.In) })
	}
	if errors.Is(err, textfile.ErrTooLarge) {
		return "", errSecretTooLarge
	}
	if _, isBinary := errors.AsType[*textfile.EncodingError](err); isBinary {
		return "", errors.New("the value is not text in UTF-8, or in UTF-16 with a byte order mark: save it as UTF-8, or encode binary data in Base64")
	}
	if err != nil {
		return "", fmt.Errorf("read the value: %w", err)
	}
	return secretIn(string(text), opts.allowEmpty)
}

// generateValue saves a random value before the cluster gets it, because data that it encrypts is lost without a copy.
func (opts *secretsOptions) generateValue() (string, error) {
	if opts.file != "" {
		return "", cmdutil.FlagErrorf("--generate and --from-file are both given: leave out one")
	}
	file, err := os.OpenFile(opts.newFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return "", fmt.Errorf("%s exists already, and may have the only copy of a key: to set that value, give --from-file in place of --generate", opts.newFile)
	}
	if err != nil {
		return "", fmt.Errorf("save the new value: %w", err)
	}
	key := make([]byte, generatedBytes)
	_, _ = rand.Read(key) // It never fails.
	value := hex.EncodeToString(key)
	_, err = fmt.Fprintln(file, value)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return "", fmt.Errorf("save the new value: %w", err)
	}
	return value, nil
}

var errSecretTooLarge = fmt.Errorf("the value has more than %d KiB: keep such data in a store for files, and only its key in a secret", maxSecretBytes>>10)

// secretIn returns the value in a decoded text. A single line loses the line endings that echo and editors add. Several
// lines stay as they are, because OpenSSH rejects a key without its last line ending.
func secretIn(text string, allowEmpty bool) (string, error) {
	if line := strings.TrimRight(text, "\n"); !strings.Contains(line, "\n") {
		text = line
	}
	switch {
	case len(text) > maxSecretBytes:
		return "", errSecretTooLarge
	case text == "" && !allowEmpty: // An unset variable of a script must not replace a secret.
		return "", errors.New("the value is empty, so nothing was changed: if that is intended, add --allow-empty")
	}
	return text, nil
}

// readWithoutEcho reads one line from a terminal, and turns its echo on again also after an interruption.
func readWithoutEcho(ctx context.Context, terminal int) ([]byte, error) {
	before, err := term.GetState(terminal)
	if err != nil {
		return nil, fmt.Errorf("this terminal cannot hide it, so give --from-file: %w", err)
	}
	line, err := untilInterrupted(ctx, func() ([]byte, error) { return term.ReadPassword(terminal) })
	switch {
	case err != nil:
		return nil, errors.Join(err, term.Restore(terminal, before))
	case len(line) > maxTypedBytes, strings.HasPrefix(string(line), "-----BEGIN"):
		return nil, errors.New("the prompt takes one short line, so give this value with --from-file")
	}
	return textfile.Decode(line)
}

// untilInterrupted calls a function that may wait for input for ever. After an interruption, it ends with the program.
func untilInterrupted(ctx context.Context, read func() ([]byte, error)) ([]byte, error) {
	var text []byte
	done := make(chan error, 1)
	go func() {
		var err error
		text, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return text, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
