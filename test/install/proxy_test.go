//go:build linux

package install

import (
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// proxy forwards all requests to one server and ignores their host.
type proxy struct {
	target string

	mu   sync.Mutex
	seen []string
}

func newProxy(t *testing.T, target string) (*proxy, string) {
	t.Helper()
	p := &proxy{target: target}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	return p, server.URL
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.seen = append(p.seen, r.Method+" "+r.RequestURI)
	p.mu.Unlock()
	if r.Method != http.MethodConnect {
		httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: p.target}).ServeHTTP(w, r)
		return
	}
	server, err := net.Dial("tcp", p.target)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer server.Close()
	w.WriteHeader(http.StatusOK)
	client, buffered, err := w.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	var both sync.WaitGroup
	both.Go(func() { io.Copy(server, buffered); server.(*net.TCPConn).CloseWrite() })
	both.Go(func() { io.Copy(client, server); client.(*net.TCPConn).CloseWrite() })
	both.Wait()
}

// The host of the mirror has no address, so the installer must use the proxy.
func TestProxy(t *testing.T) {
	t.Parallel()
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t)
			px, address := newProxy(t, m.url[len("http://"):])
			for _, variable := range []string{"http_proxy", "HTTP_PROXY"} {
				px.seen = nil
				p := newUserWith(t, m, name)
				p.env = []string{"DAPR_INSTALL_BASE_URL=http://releases.invalid", variable + "=" + address}
				_, err := p.install(t)
				require.NoError(t, err)
				assert.Equal(t, output123, p.installed(t))
				assert.Equal(t, []string{
					"GET http://releases.invalid/latest/download/checksums.txt",
					"GET http://releases.invalid/latest/download/checksums.txt.sig",
					"GET http://releases.invalid/latest/download/" + archiveName,
				}, px.seen)
			}
		})
	}
}

func TestNoProxy(t *testing.T) {
	t.Parallel()
	for _, name := range downloaders {
		for no, direct := range map[string]bool{
			"localhost": true, "elsewhere,localhost": true,
			"elsewhere": false, "host": false, "": false,
		} {
			for _, variable := range []string{"no_proxy", "NO_PROXY"} {
				t.Run(name+" "+variable+"="+no, func(t *testing.T) {
					m := newMirror(t)
					px, address := newProxy(t, m.url[len("http://"):])
					p := newUserWith(t, m, name)
					p.env = []string{
						"DAPR_INSTALL_BASE_URL=" + strings.Replace(m.url, "127.0.0.1", "localhost", 1),
						"http_proxy=" + address, variable + "=" + no,
					}
					_, err := p.install(t)
					require.NoError(t, err)
					assert.Equal(t, output123, p.installed(t))
					assert.Equal(t, direct, len(px.seen) == 0, "%s", px.seen)
				})
			}
		}
	}
}

// newTLSMirror serves the files of m over HTTPS. It returns the address and the path of
// the certificate.
func newTLSMirror(t *testing.T, m *mirror) (address, certificate string) {
	t.Helper()
	server := httptest.NewTLSServer(m)
	t.Cleanup(server.Close)
	certificate = filepath.Join(t.TempDir(), "ca.pem")
	block := &pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}
	require.NoError(t, os.WriteFile(certificate, pem.EncodeToMemory(block), 0o644))
	return server.Listener.Addr().String(), certificate
}

// trustCertificate makes curl and wget trust a certificate.
func (p *user) trustCertificate(t *testing.T, certificate string) {
	t.Helper()
	wgetrc := filepath.Join(t.TempDir(), "wgetrc")
	require.NoError(t, os.WriteFile(wgetrc, []byte("ca_certificate = "+certificate+"\n"), 0o644))
	p.env = append(p.env, "CURL_CA_BUNDLE="+certificate, "WGETRC="+wgetrc)
}

// The certificate of httptest is valid for example.com.
func TestEncryptedProxy(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"curl", "wget"} {
		for _, variable := range []string{"https_proxy", "HTTPS_PROXY"} {
			t.Run(name+" "+variable, func(t *testing.T) {
				m := newMirror(t)
				target, certificate := newTLSMirror(t, m)
				px, address := newProxy(t, target)
				p := newUser(t, m, name, "sha256sum")
				p.env = []string{"DAPR_INSTALL_BASE_URL=https://example.com", variable + "=" + address}
				p.trustCertificate(t, certificate)
				_, err := p.install(t)
				require.NoError(t, err)
				assert.Equal(t, output123, p.installed(t))
				assert.Equal(t, []string{"CONNECT example.com:443", "CONNECT example.com:443", "CONNECT example.com:443"}, px.seen)
			})
		}
	}
}

func TestUnknownCertificate(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"curl", "wget"} {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t)
			address, _ := newTLSMirror(t, m)
			p := newUser(t, m, name, "sha256sum")
			p.env = []string{"DAPR_INSTALL_BASE_URL=https://" + address}
			out := p.installFails(t)
			assert.Regexp(t, "(?i)certificate", out, "the message of the downloader")
			assert.Contains(t, out, "ERROR: could not download https://"+address+"/latest/download/checksums.txt: ")
			assert.Empty(t, m.requests())
		})
	}
}

func TestRedirectFromHTTPSToHTTP(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	plain := newMirror(t)
	m.handle("checksums.txt", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, plain.url+r.URL.Path, http.StatusFound)
	})
	address, certificate := newTLSMirror(t, m)
	p := newUser(t, m, "curl", "sha256sum")
	p.env = []string{"DAPR_INSTALL_BASE_URL=https://" + address}
	p.trustCertificate(t, certificate)
	out := p.installFails(t)
	assert.Contains(t, out, "ERROR: could not download https://"+address+"/latest/download/checksums.txt: curl failed with exit code ")
	assert.Empty(t, plain.requests())
}

// GitHub redirects downloads to another server.
func TestRedirect(t *testing.T) {
	t.Parallel()
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			store, m := newMirror(t), newMirror(t)
			for _, file := range []string{"checksums.txt", archiveName} {
				m.handle(file, func(w http.ResponseWriter, r *http.Request) {
					http.Redirect(w, r, store.url+r.URL.Path, http.StatusFound)
				})
			}
			p := newUserWith(t, m, name)
			_, err := p.install(t)
			require.NoError(t, err)
			assert.Equal(t, output123, p.installed(t))
		})
	}
}

// The installer uses a password in the address, but does not print it.
func TestPassword(t *testing.T) {
	t.Parallel()
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t)
			for _, file := range []string{"checksums.txt", archiveName} {
				m.handle(file, func(w http.ResponseWriter, r *http.Request) {
					if user, password, _ := r.BasicAuth(); user+password != "annsecret" {
						w.Header().Set("WWW-Authenticate", `Basic realm="mirror"`)
						w.WriteHeader(http.StatusUnauthorized)
						return
					}
					http.FileServer(http.Dir(m.directory)).ServeHTTP(w, r)
				})
			}
			p := newUserWith(t, m, name)
			_, host, _ := strings.Cut(m.url, "//")
			p.env = []string{"DAPR_INSTALL_BASE_URL=http://ann:secret@" + host}
			out, err := p.install(t)
			require.NoError(t, err)
			assert.Equal(t, output123, p.installed(t))
			assert.Contains(t, out, "Downloading "+m.url+"/latest/download/"+archiveName+"\n")

			out += p.installFails(t, "9.9.9")
			p.env = []string{"DAPR_INSTALL_BASE_URL=http://ann:wrong@" + host}
			out += p.installFails(t)
			for _, password := range []string{"secret", "wrong"} {
				assert.NotContains(t, out, password)
			}
		})
	}
}

// The wget of busybox warns that it does not check certificates.
func TestDownloaderWarns(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUser(t, m, "busybox", "sha256sum")
	// Print the warning of busybox, whose TLS is too old for the test server.
	p.addProgram(t, "wget", "echo 'wget: note: TLS certificate validation not implemented' >&2; exec busybox wget \"$@\"")
	out, err := p.install(t)
	require.NoError(t, err)
	assert.Equal(t, output123, p.installed(t))
	assert.Contains(t, out, "TLS certificate validation not implemented")
}
