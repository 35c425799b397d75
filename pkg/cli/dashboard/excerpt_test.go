package dashboard

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestExcerpt(t *testing.T) {
	for highlight, want := range map[string]string{
		"no match":                     "",
		"<em>unclosed":                 "",
		"a <em>b</em> c <em>d\ne</em>": "a [b] c [d\ne]",
		"&lt;em&gt;a&lt;/em&gt; &amp;lt; <em>b</em>":  "<em>a</em> &lt; [b]",
		`<img src=x> <em><b>a</b></em> <em class="">`: `<img src=x> [<b>a</b>] <em class="">`,

		strings.Repeat("語", 5000) + "<em>a</em>" + strings.Repeat("é", 5000):    "…" + strings.Repeat("語", 60) + "[a]" + strings.Repeat("é", 238) + "…",
		"<em>" + strings.Repeat("a", 5000) + "</em>":                            "[" + strings.Repeat("a", 300) + "…]",
		"<em>a</em>" + strings.Repeat("-", 5000) + "<em>a</em> <em>refund</em>": "…" + strings.Repeat("-", 58) + "[a] [refund]",
		strings.Repeat("<em>a</em>", 5000):                                      strings.Repeat("[a]", 300) + "[…]",
	} {
		var got string
		for _, f := range excerpt(highlight) {
			if f.Match {
				f.Text = "[" + f.Text + "]"
			}
			got += f.Text
		}
		assert.Equal(t, want, got, "%.60s", highlight)
	}
}

func TestPreview(t *testing.T) {
	assert.Equal(t, strings.Repeat("é", previewLength), preview([]byte(strings.Repeat("é", previewLength))))
	assert.Equal(t, `"`+strings.Repeat("😀", previewLength-1)+"…", preview([]byte(`"`+strings.Repeat(`\ud83d\ude00`, 5000)+`"`)))
	assert.Equal(t, `no JSON: \u00e9`, preview([]byte(`no JSON: \u00e9`)))
}
