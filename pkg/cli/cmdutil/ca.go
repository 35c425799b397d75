package cmdutil

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// CAFiles are flags for the three files of the user's own certificate authority.
type CAFiles struct{ root, issuer, key string }

// Define defines the flags.
func (c *CAFiles) Define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&c.root, "ca-root-certificate", "", "File with the root certificate of a certificate authority of your own")
	flags.StringVar(&c.issuer, "issuer-public-certificate", "", "File with the issuer's certificate, signed by the root")
	flags.StringVar(&c.key, "issuer-private-key", "", "File with the issuer's private key")
}

// Given reports whether the user gave any of the flags.
func (c *CAFiles) Given() bool { return c.root != "" || c.issuer != "" || c.key != "" }

// Check returns an error when only some of the flags are given.
func (c *CAFiles) Check() error {
	if c.Given() && (c.root == "" || c.issuer == "" || c.key == "") {
		return FlagErrorf("--ca-root-certificate, --issuer-public-certificate and --issuer-private-key belong together: give all three, or none")
	}
	return nil
}

// Read reads the files. It does not check their content.
func (c *CAFiles) Read() (b authority.Bundle, err error) {
	for _, part := range []struct {
		flag, file string
		to         *[]byte
	}{
		{"ca-root-certificate", c.root, &b.Anchors},
		{"issuer-public-certificate", c.issuer, &b.Issuer},
		{"issuer-private-key", c.key, &b.Key},
	} {
		if *part.to, err = textfile.Read(part.file); err != nil {
			return b, fmt.Errorf("--%s: %w", part.flag, err)
		}
	}
	return b, nil
}
