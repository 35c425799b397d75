//go:build site

// Package site tests the website that "make site" builds: its links, and its pages in a
// browser.
package site

import (
	"bytes"
	"context"
	"encoding/json"
	"html"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// built is the directory of the website.
const built = "../../site"

var (
	reference = regexp.MustCompile(`<(\w+)[^>]*? (?:href|src|data-src)=(?:"([^"]*)"|([^ >]+))`)
	anchor    = regexp.MustCompile(` id=(?:"([^"]*)"|([^ >]+))`)
)

// pages returns the pages by their paths, such as "guide/state.html".
func pages(t *testing.T) map[string]string {
	t.Helper()
	site := os.DirFS(built)
	all := make(map[string]string)
	require.NoError(t, fs.WalkDir(site, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".html" {
			return err
		}
		text, err := fs.ReadFile(site, name)
		all[name] = string(text)
		return err
	}), "run make site")
	require.NotEmpty(t, all, "run make site")
	return all
}

func anchors(page string) map[string]bool {
	ids := make(map[string]bool)
	for _, m := range anchor.FindAllStringSubmatch(page, -1) {
		ids[html.UnescapeString(m[1]+m[2])] = true
	}
	return ids
}

func TestLinks(t *testing.T) {
	all := pages(t)
	linked := map[string]bool{"index.html": true}
	anchorsOf := make(map[string]map[string]bool)
	for name, text := range all {
		anchorsOf[name] = anchors(text)
	}
	checked := 0
	for name, text := range all {
		for _, m := range reference.FindAllStringSubmatch(text, -1) {
			element, target := m[1], html.UnescapeString(m[2]+m[3])
			u, err := url.Parse(target)
			require.NoError(t, err, "%s: %s", name, target)
			switch {
			case u.Scheme == "data":
				continue
			case u.IsAbs():
				// For the privacy of readers, pages load nothing from other servers.
				assert.Equal(t, "a", element, "%s loads %s from another server", name, target)
				continue
			}
			checked++
			assert.False(t, path.IsAbs(u.Path), "%s links to %s, which works only at the root of a server", name, target)
			file := path.Join(path.Dir(name), u.Path)
			if u.Path == "" {
				file = name
			}
			_, err = os.Stat(filepath.Join(built, file))
			if !assert.NoError(t, err, "%s links to %s", name, target) {
				continue
			}
			if element == "a" && file != name {
				linked[file] = true
			}
			if u.Fragment != "" {
				assert.True(t, anchorsOf[file][u.Fragment], "%s links to %s, which does not exist", name, target)
			}
		}
	}
	require.Greater(t, checked, 500, "number of links")
	for name := range all {
		assert.True(t, linked[name], "no page links to %s", name)
	}
}

func TestSiteHasAllPages(t *testing.T) {
	all := pages(t)
	assert.NotEmpty(t, all["index.html"])
	sources, err := fs.Glob(os.DirFS("../../docs"), "*/*.md")
	require.NoError(t, err)
	require.NotEmpty(t, sources)
	for _, source := range sources {
		name := strings.TrimSuffix(source, ".md") + ".html"
		assert.NotEmpty(t, all[name], "the website lacks %s", name)
	}
}

var menuPart = regexp.MustCompile(`(?s)<details class="part"( open)?>\s*<summary>(\w+)</summary>(.*?)</details>`)

func TestMenuHasEachPageOnceInItsPart(t *testing.T) {
	all := pages(t)
	var titles, listed, want []string
	for _, part := range menuPart.FindAllStringSubmatch(all["index.html"], -1) {
		titles = append(titles, part[2])
		for _, m := range reference.FindAllStringSubmatch(part[3], -1) {
			name := path.Clean(m[2] + m[3])
			listed = append(listed, name)
			assert.Equal(t, strings.ToLower(part[2]), path.Dir(name), "the part of the menu that lists %s", name)
		}
	}
	assert.Equal(t, []string{"Guide", "Reference", "Contributing"}, titles)
	for name, text := range all {
		if path.Dir(name) == "." {
			continue
		}
		want = append(want, name)
		for _, part := range menuPart.FindAllStringSubmatch(text, -1) {
			isOpen := part[1] != ""
			assert.Equal(t, strings.ToLower(part[2]) == path.Dir(name), isOpen, "whether %s is open in the menu of %s", part[2], name)
		}
	}
	assert.ElementsMatch(t, want, listed)
}

func TestSearchIndexHasAllPages(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(built, "search-index.*.js"))
	require.NoError(t, err)
	require.Len(t, files, 1)
	script, err := os.ReadFile(files[0])
	require.NoError(t, err)
	var entries []struct {
		URL string `json:"url"`
	}
	require.NoError(t, json.Unmarshal(bytes.TrimSuffix(bytes.TrimPrefix(script, []byte("window.searchIndex = ")), []byte(";")), &entries))
	var indexed, want []string
	for _, entry := range entries {
		indexed = append(indexed, entry.URL)
	}
	for name := range pages(t) {
		if path.Dir(name) != "." {
			want = append(want, name)
		}
	}
	assert.ElementsMatch(t, want, indexed)
}

// browser loads a page in Chromium. It returns the document after the scripts have run, and
// the messages on the console.
func browser(t *testing.T, address, size string) (dom, console string) {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not installed: run .ci/deps site")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "--headless=new", "--no-sandbox", "--disable-gpu", "--user-data-dir="+t.TempDir(),
		"--window-size="+size, "--enable-logging=stderr", "--virtual-time-budget=5000", "--dump-dom", address)
	var out, log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &log
	require.NoError(t, cmd.Run(), log.String())
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "CONSOLE") {
			console += line
		}
	}
	return out.String(), console
}

func TestBrowser(t *testing.T) {
	const directory = "/manual" // the website must work in any directory of a server
	pages(t)
	served := http.FileServer(http.Dir(built))
	var missing []string
	server := httptest.NewServer(http.StripPrefix(directory, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := os.Stat(filepath.Join(built, filepath.FromSlash(path.Clean(r.URL.Path)))); err != nil {
			missing = append(missing, r.URL.Path)
		}
		served.ServeHTTP(w, r)
	})))
	defer server.Close()
	address := server.URL + directory

	for _, c := range []struct {
		name, path, size string
		// want must be in the document, not must not.
		want, not []string
	}{
		{
			"a page", "/guide/state.html", "1400,900",
			[]string{
				"<title>State · Hyperdapr</title>", `<details class="menu" open="">`,
				`aria-current="page">State</a>`, `<button class="copy">Copy</button>`, `href="#concurrency-and-etags"`,
			}, nil,
		},
		{"the menu of a phone is closed", "/guide/state.html", "500,900", []string{`<details class="menu">`}, nil},
		{
			"a search", "/guide/secrets.html?q=first-write", "1400,900",
			[]string{`<ol id="results"><li><a href="` + address + "/guide/state.html"}, []string{"Nothing found."},
		},
		{"a search for a heading", "/index.html?q=dapr+uninstall", "1400,900", []string{`<a href="` + address + `/reference/cli.html#dapr-uninstall">`}, nil},
		{"a search without results", "/guide/state.html?q=xyzzy", "1400,900", []string{"Nothing found."}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			dom, console := browser(t, address+c.path, c.size)
			assert.Empty(t, console)
			for _, want := range c.want {
				assert.Contains(t, dom, want)
			}
			for _, not := range c.not {
				assert.NotContains(t, dom, not)
			}
		})
	}
	assert.Empty(t, missing, "missing files")
}

func TestDiagramsAreDrawn(t *testing.T) {
	server := httptest.NewServer(http.FileServer(http.Dir(built)))
	defer server.Close()
	total := 0
	for name, text := range pages(t) {
		count := strings.Count(text, `<div class="mermaid">`)
		if count == 0 {
			continue
		}
		total += count
		dom, console := browser(t, server.URL+"/"+name, "1400,900")
		assert.Empty(t, console, name)
		assert.Equal(t, count, strings.Count(dom, `<svg id="mermaid-`), "number of diagrams in %s", name)
		assert.NotContains(t, dom, `aria-roledescription="error"`, "%s has a diagram with a syntax error", name)
	}
	require.Positive(t, total)
}

// resultOf serves a page beside those of the website and opens it. It returns the text of the element <pre> with the ID.
func resultOf(t *testing.T, page, id string) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle("/manual/", http.StripPrefix("/manual", http.FileServer(http.Dir(built))))
	mux.HandleFunc("/manual/test", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, page) })
	server := httptest.NewServer(mux)
	defer server.Close()
	dom, _ := browser(t, server.URL+"/manual/test", "1500,900")
	_, result, found := strings.Cut(dom, `<pre id="`+id+`">`)
	require.True(t, found)
	result, _, _ = strings.Cut(result, "</pre>")
	return html.UnescapeString(result)
}

// widths is a page that opens all pages in frames of different widths. It lists everything
// that does not fit.
const widths = `<!doctype html><pre id="wide"></pre><script>
addEventListener("load", async () => {
  const wide = [];
  for (const page of PAGES) for (const width of [360, 768, 1440]) {
    const frame = document.createElement("iframe");
    frame.width = width;
    frame.height = 800;
    frame.src = page;
    await new Promise((loaded) => { frame.onload = loaded; document.body.append(frame); });
    const root = frame.contentDocument.documentElement;
    if (root.scrollWidth > width) wide.push(page + " is wider than a screen of " + width);
    for (const table of frame.contentDocument.querySelectorAll(".table"))
      if (table.scrollWidth > table.clientWidth) wide.push(page + " has a table that is wider than a screen of " + width + ": " + table.textContent.trim().slice(0, 40));
    frame.remove();
  }
  document.getElementById("wide").textContent = wide.join("\n") || "none";
});
</script>`

func TestPagesFitScreens(t *testing.T) {
	names, err := json.Marshal(slices.Sorted(maps.Keys(pages(t))))
	require.NoError(t, err)
	require.Equal(t, "none", resultOf(t, strings.Replace(widths, "PAGES", string(names), 1), "wide"))
}

// Readers copy text from the pages. So "--" must not become "–", and quotes must not change.
func TestTextIsNotTypeset(t *testing.T) {
	for name, text := range pages(t) {
		assert.NotRegexp(t, `[–“”]`, text, name)
	}
}
