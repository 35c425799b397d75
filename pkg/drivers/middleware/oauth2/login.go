package oauth2

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"log/slog"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"
	kitstrings "github.com/dapr/kit/strings"
	"golang.org/x/oauth2"

	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

// NewLogin returns the middleware that sends users to the page of an authorization server, and adds
// their tokens to their requests.
func NewLogin(log *slog.Logger) contrib.Middleware { return &driver{log} }

type driver struct{ log *slog.Logger }

type loginSettings struct {
	ClientID       string `mapstructure:"clientID"`
	ClientSecret   string `mapstructure:"clientSecret"`
	Scopes         string `mapstructure:"scopes"`
	AuthURL        string `mapstructure:"authURL"`
	TokenURL       string `mapstructure:"tokenURL"`
	AuthHeaderName string `mapstructure:"authHeaderName"`
	RedirectURL    string `mapstructure:"redirectURL"`
	ForceHTTPS     string `mapstructure:"forceHTTPS"`
	PathFilter     string `mapstructure:"pathFilter"`
}

// GetComponentMetadata lists the settings.
func (*driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[loginSettings](), &names, metadata.MiddlewareType)
	return names
}

// GetHandler implements contrib.Middleware.
func (d *driver) GetHandler(ctx context.Context, m contrib.Metadata) (func(http.Handler) http.Handler, error) {
	var s loginSettings
	filter, err := decode(m, &s, &s.PathFilter, map[string]*string{"clientID": &s.ClientID, "authURL": &s.AuthURL, "tokenURL": &s.TokenURL})
	if err != nil {
		return nil, err
	}
	l := &login{
		log: d.log, ctx: withClient(ctx), paths: filter, header: cmp.Or(s.AuthHeaderName, "Authorization"), https: kitstrings.IsTruthy(s.ForceHTTPS),
		config: oauth2.Config{
			ClientID: s.ClientID, ClientSecret: s.ClientSecret, RedirectURL: s.RedirectURL, Scopes: splitScopes(s.Scopes),
			Endpoint: oauth2.Endpoint{AuthURL: s.AuthURL, TokenURL: s.TokenURL},
		},
		key: []byte(rand.Text()), sessions: make(map[string]*session),
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.serve(w, r, next) })
	}, nil
}

// The cookies of a browser: sessionCookie has the id of its session, and loginCookie what a login
// needs until the user comes back.
const (
	sessionCookie = "dapr-session"
	loginCookie   = "dapr-login"
	loginTime     = 15 * time.Minute
)

// login sends users to the authorization server.
type login struct {
	log    *slog.Logger
	ctx    context.Context //nolint:containedctx // of the component, for new tokens
	config oauth2.Config
	paths  *regexp.Regexp
	header string
	https  bool
	key    []byte // for login cookies and PKCE verifiers

	mu       sync.Mutex
	sessions map[string]*session
}

// session holds the tokens of a user who has logged in.
type session struct {
	tokens oauth2.TokenSource // gets a new token when the last one has expired
	used   time.Time
}

const (
	// maxSessions limits the memory. Above it, the session ends that was not used for the longest time.
	maxSessions = 10_000
	maxIdle     = 24 * time.Hour
)

func (l *login) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if !l.paths.MatchString(r.URL.Path) {
		next.ServeHTTP(w, r)
		return
	}
	if token := l.token(r); token != nil {
		hideCookies(r)
		r.Header.Set(l.header, token.Type()+" "+token.AccessToken)
		next.ServeHTTP(w, r)
		return
	}
	// Pages may have a parameter "state" of their own.
	if query := urlquery.Values(r.URL.RawQuery); query.Get("state") != "" && (query.Has("code") || query.Has("error")) {
		l.finish(w, r, query.Get("state"), query.Get("code"))
		return
	}
	state := rand.Text()
	l.setCookie(w, r, loginCookie, l.sign(state, backTo(r)), loginTime)
	http.Redirect(w, r, l.config.AuthCodeURL(state, oauth2.AccessTypeOffline, oauth2.S256ChallengeOption(l.verifier(state))), http.StatusFound)
}

// backTo returns the path to which the user returns after the login.
func backTo(r *http.Request) string {
	path := "/" + strings.TrimLeft(r.URL.RequestURI(), `/\`) // "//host" would be another website
	if len(path) > 2000 {
		return "/"
	}
	return path
}

// finish gets the token of a user who comes back from the authorization server.
func (l *login) finish(w http.ResponseWriter, r *http.Request, state, code string) {
	cookie, err := r.Cookie(loginCookie)
	if err != nil {
		http.Error(w, "this authentication did not begin here, or has taken too long: open the page again", http.StatusBadRequest)
		return
	}
	path, ok := l.verify(cookie.Value, state)
	switch {
	case !ok:
		http.Error(w, "invalid state", http.StatusBadRequest)
		return
	case code == "":
		http.Error(w, "code not found", http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(withClient(r.Context()), tokenTimeout)
	defer cancel()
	token, err := l.config.Exchange(ctx, code, oauth2.VerifierOption(l.verifier(state)))
	if err != nil {
		l.log.Warn("authentication of a user failed: " + describe(err))
		http.Error(w, "the authorization server gives no token: see the log of the sidecar", http.StatusBadGateway)
		return
	}
	l.setCookie(w, r, sessionCookie, l.add(l.config.TokenSource(l.ctx, token)), 0)
	l.setCookie(w, r, loginCookie, "", -1)
	if l.https {
		path = "https://" + r.Host + path
	}
	http.Redirect(w, r, path, http.StatusFound)
}

// token returns the user's token, or nil if the user must log in.
func (l *login) token(r *http.Request) *oauth2.Token {
	cookie, err := r.Cookie(sessionCookie)
	if err != nil {
		return nil
	}
	l.mu.Lock()
	s := l.sessions[cookie.Value]
	if s != nil {
		s.used = time.Now()
	}
	l.mu.Unlock()
	if s == nil {
		return nil
	}
	token, err := s.tokens.Token()
	if err != nil {
		l.log.Info("a user must authenticate again: " + describe(err))
		l.mu.Lock()
		delete(l.sessions, cookie.Value)
		l.mu.Unlock()
		return nil
	}
	return token
}

// add returns the id of a new session.
func (l *login) add(tokens oauth2.TokenSource) string {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest := ""
	for id, s := range l.sessions {
		if now.Sub(s.used) > maxIdle {
			delete(l.sessions, id)
		} else if oldest == "" || s.used.Before(l.sessions[oldest].used) {
			oldest = id
		}
	}
	if len(l.sessions) >= maxSessions {
		delete(l.sessions, oldest)
	}
	id := rand.Text()
	l.sessions[id] = &session{tokens: tokens, used: now}
	return id
}

// setCookie sets a cookie that ends after some time, or with the browser if age is 0.
func (l *login) setCookie(w http.ResponseWriter, r *http.Request, name, value string, age time.Duration) {
	seconds := int(age / time.Second)
	if age < 0 {
		seconds = -1
	}
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, Path: "/", MaxAge: seconds, HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: l.https || r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https",
	})
}

// sign returns a value for the login cookie that only this component can make.
func (l *login) sign(state, path string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(path)) + "." + l.mac("cookie "+state+" "+path)
}

// verifier returns the PKCE verifier of a login (RFC 7636). It is derived from the state, so that
// a stranger who begins a login takes no memory.
func (l *login) verifier(state string) string { return l.mac("verifier " + state) }

func (l *login) mac(text string) string {
	mac := hmac.New(sha256.New, l.key)
	mac.Write([]byte(text))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// verify returns the path of a login cookie if the cookie belongs to the state.
func (l *login) verify(cookie, state string) (path string, ok bool) {
	encoded, _, _ := strings.Cut(cookie, ".")
	decoded, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return "", false
	}
	return string(decoded), hmac.Equal([]byte(cookie), []byte(l.sign(state, string(decoded))))
}

// hideCookies removes the cookies of this package from a request. With them, another app could act
// for the user. The others stay as they are: net/http would drop or quote values that browsers send.
func hideCookies(r *http.Request) {
	var kept []string
	for _, field := range r.Header["Cookie"] {
		for cookie := range strings.SplitSeq(field, ";") {
			cookie = strings.Trim(cookie, " \t")
			name, _, _ := strings.Cut(cookie, "=")
			if name = strings.TrimSpace(name); cookie != "" && name != sessionCookie && name != loginCookie {
				kept = append(kept, cookie)
			}
		}
	}
	r.Header.Del("Cookie")
	if len(kept) > 0 {
		r.Header.Set("Cookie", strings.Join(kept, "; "))
	}
}
