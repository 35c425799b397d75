package main

import (
	"bytes"
	"fmt"
	"html"
	"io/fs"
	"strings"
	"unicode/utf8"
)

// The README shows a session as a picture. Its text is a file of its own, which
// test/docs types.
const (
	sessionText    = "docs/session.txt"
	sessionPicture = "docs/session.svg"
)

// Sizes of the picture in pixels. The width of a character is that of common
// monospace fonts at 14 pixels.
const (
	charWidth   = 8.43
	lineHeight  = 20
	margin      = 20
	titleHeight = 36
)

const pictureStyle = `<style>
  text { font: 14px ui-monospace, SFMono-Regular, Menlo, Consolas, "DejaVu Sans Mono", monospace; fill: #1f2328; }
  .command { font-weight: 600; }
  .prompt { fill: #1a7f37; }
  .quiet { fill: #59636e; }
  .window { fill: #f6f8fa; stroke: #d1d9e0; }
  .button { fill: #d1d9e0; }
  @media (prefers-color-scheme: dark) {
    text { fill: #f0f6fc; }
    .prompt { fill: #3fb950; }
    .quiet { fill: #9198a1; }
    .window { fill: #151b23; stroke: #3d444d; }
    .button { fill: #3d444d; }
  }
</style>
`

// picture draws the session as a terminal, in the colours of the reader's theme.
func picture(root fs.FS) ([]byte, error) {
	text, err := fs.ReadFile(root, sessionText)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	columns := 0
	for _, line := range lines {
		columns = max(columns, utf8.RuneCountInString(line))
	}
	width, height := int(float64(columns)*charWidth)+2*margin, len(lines)*lineHeight+titleHeight+margin

	var b bytes.Buffer
	fmt.Fprintf(&b, "<!-- Drawn by \"make docs\" from %s: change that. -->\n", sessionText)
	fmt.Fprintf(&b, "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%d\" height=\"%d\" viewBox=\"0 0 %[1]d %d\">\n", width, height, height)
	b.WriteString(pictureStyle)
	fmt.Fprintf(&b, "<rect class=\"window\" x=\"0.5\" y=\"0.5\" width=\"%d\" height=\"%d\" rx=\"8\"/>\n", width-1, height-1)
	for i := range 3 {
		fmt.Fprintf(&b, "<circle class=\"button\" cx=\"%d\" cy=\"18\" r=\"6\"/>\n", margin+6+20*i)
	}
	for i, line := range lines {
		drawLine(&b, line, titleHeight+lineHeight*(i+1)-6)
	}
	b.WriteString("</svg>\n")
	return b.Bytes(), nil
}

// drawLine draws one line of the session with its baseline at y.
func drawLine(b *bytes.Buffer, line string, y int) {
	draw := func(column int, class, text string) {
		if text = strings.TrimRight(text, " "); text == "" {
			return
		}
		// SVG joins several spaces into one, but not those that do not break.
		text = strings.ReplaceAll(html.EscapeString(text), "  ", "\u00a0\u00a0")
		fmt.Fprintf(b, "<text class=%q x=\"%.1f\" y=\"%d\">%s</text>\n", class, margin+float64(column)*charWidth, y, text)
	}
	if command, is := strings.CutPrefix(line, "$ "); is {
		command, comment, _ := strings.Cut(command, "    # ")
		draw(0, "prompt", "$")
		draw(2, "command", command)
		if comment != "" {
			draw(2+utf8.RuneCountInString(command)+4, "quiet", "# "+comment)
		}
		return
	}
	// A terminal gives a symbol two columns; a browser's font may give it another
	// width, so what follows the symbol is drawn on its own.
	if symbol, rest, found := strings.Cut(line, "  "); found && symbol != "" && utf8.RuneCountInString(symbol) <= 2 {
		draw(0, "quiet", symbol)
		draw(4, "quiet", rest)
		return
	}
	draw(0, "quiet", line)
}
