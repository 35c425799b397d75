package printable_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func TestCutAndFitCountCharacters(t *testing.T) {
	assert.Equal(t, "größe", printable.Cut("größe", 5, "…"))
	assert.Equal(t, "größ…", printable.Cut("größe", 4, "…"))
	assert.Equal(t, "größe", printable.Fit("größe", 5, "…"))
	assert.Equal(t, "grö…", printable.Fit("größe", 4, "…"))
	assert.Equal(t, "g...", printable.Fit("größe", 4, "..."))
}

func TestCutBytesAndHeadEndWithAWholeCharacter(t *testing.T) {
	assert.Equal(t, "größe", printable.CutBytes("größe", 7, "…"))
	assert.Equal(t, "gr…", printable.CutBytes("größe", 3, "…"))
	assert.Equal(t, "a\xffb", printable.CutBytes("a\xffb", 3, "…"))
	assert.Equal(t, "gr", printable.Head("größe", 3))
	assert.Equal(t, "ab", printable.Head("a\xffb", 3))
}
