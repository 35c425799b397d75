package appimage

import (
	"context"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

// CopyOf returns the reference that Copy gives to an image of another registry. It returns "" for an image that Push has
// not put there, such as a public one.
func (b *Builder) CopyOf(reference, registry string) string {
	rest, isThere := strings.CutPrefix(reference, registry+"/")
	tagged, _, hasDigest := strings.Cut(rest, "@")
	if !isThere || !hasDigest || !strings.Contains(tagged, ":") {
		return ""
	}
	return b.Registry + "/" + rest
}

// Copy copies an image to the reference that CopyOf has returned, unless it is there already. It needs no engine. The
// source may lack TLS if isInsecure is set.
func (b *Builder) Copy(ctx context.Context, from, to string, isInsecure bool) error {
	source, err := name.ParseReference(from, (&Builder{Insecure: isInsecure}).Options()...)
	if err != nil {
		return err
	}
	tagged, _, _ := strings.Cut(to, "@")
	tag, err := name.NewTag(tagged, b.Options()...)
	if err != nil {
		return err
	}
	if pinned, _ := b.Find(ctx, tag); pinned == to { // As in Push, the copy reports a lasting error.
		return nil
	}
	return b.Client().Copy(ctx, source, tag)
}
