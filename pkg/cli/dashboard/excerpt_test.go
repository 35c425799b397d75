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

		strings.Repeat("語", 5000) + "<em>a</em>" + strings.Repeat("é", 5000): "…" + strings.Repeat("語", 60) + "[a]" + strings.Repeat("é", 238) + "…",
		"<em>" + strings.Repeat("a", 5000) + "</em>":                         "[" + strings.Repeat("a", 300) + "…]",
		strings.Repeat("<em>a</em>", 5000):                                   strings.Repeat("[a]", 300) + "…",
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
