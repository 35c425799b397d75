package release

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Whoever checks a release has no private key, and must get the maintainer's files.
func TestInstallScriptsHaveThePublicKey(t *testing.T) {
	t.Parallel()
	private, public := newKey(t)
	otherPrivate, _ := newKey(t)
	lines := strings.Split(strings.TrimSpace(public), "\n")
	key := strings.Join(lines[1:len(lines)-1], "")
	shell, powershell := read(t, root+"/install/install.sh"), read(t, root+"/install/install.ps1")
	script, err := filepath.Abs(root + "/install/stage-scripts.sh")
	require.NoError(t, err)

	for _, tt := range []struct{ name, public, signingKey, want, refusal string }{
		{name: "the maintainer", public: public, signingKey: "release.pem", want: key},
		{name: "a user", public: public, want: key},
		{name: "only a private key", signingKey: "release.pem", want: key},
		{name: "no key"},
		{name: "another private key", public: public, signingKey: "other.pem", refusal: "other.pem is not the private key of install/release.pub"},
		{name: "a damaged public key", public: "no key", refusal: "install/release.pub"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			files := map[string]string{"install/install.sh": shell, "install/install.ps1": powershell, "release.pem": private, "other.pem": otherPrivate}
			if tt.public != "" {
				files["install/release.pub"] = tt.public
			}
			cmd := exec.Command(script, "out", tt.signingKey)
			cmd.Dir = dirWith(t, files)
			out, err := cmd.CombinedOutput()
			if tt.refusal != "" {
				require.Error(t, err)
				assert.Contains(t, string(out), tt.refusal)
				return
			}
			require.NoError(t, err, string(out))
			for name, variable := range map[string]string{"install.sh": "public_key=", "install.ps1": "$publicKey = "} {
				source := files["install/"+name]
				require.Contains(t, source, variable+"''")
				want := strings.Replace(source, variable+"''", variable+"'"+tt.want+"'", 1)
				assert.Equal(t, want, read(t, filepath.Join(cmd.Dir, "out", name)), name)
			}
		})
	}
}

func TestUnsignedReleaseIsRefusedWithAPublicKey(t *testing.T) {
	t.Parallel()
	_, public := newKey(t)
	// With MAKE=false, nothing is built or published even if the check is missing.
	cmd := exec.Command("make", "release-files", "VERSION=1.2.3", "SIGNING_KEY=", "MAKE=false")
	cmd.Dir = dirWith(t, map[string]string{"Makefile": read(t, root+"/install/release.mk"), "install/release.pub": public})
	out, err := cmd.CombinedOutput()
	require.Error(t, err)
	assert.Contains(t, string(out), "set SIGNING_KEY to the private key of install/release.pub")
}
