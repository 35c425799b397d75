package oauth2

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"reflect"
	"sync/atomic"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
	"golang.org/x/sync/singleflight"
)

// NewClientCredentials returns the middleware that adds a token of the app itself to each request.
func NewClientCredentials(log *slog.Logger) contrib.Middleware { return &credentials{log} }

type credentials struct{ log *slog.Logger }

type credentialsSettings struct {
	ClientID            string `mapstructure:"clientID"`
	ClientSecret        string `mapstructure:"clientSecret"`
	Scopes              string `mapstructure:"scopes"`
	TokenURL            string `mapstructure:"tokenURL"`
	HeaderName          string `mapstructure:"headerName"`
	EndpointParamsQuery string `mapstructure:"endpointParamsQuery"`
	AuthStyle           int    `mapstructure:"authStyle"`
	PathFilter          string `mapstructure:"pathFilter"`
}

// GetComponentMetadata lists the settings.
func (*credentials) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[credentialsSettings](), &names, metadata.MiddlewareType)
	return names
}

// GetHandler implements contrib.Middleware.
func (c *credentials) GetHandler(ctx context.Context, m contrib.Metadata) (func(http.Handler) http.Handler, error) {
	var s credentialsSettings
	filter, err := decode(m, &s, &s.PathFilter, map[string]*string{
		"clientID": &s.ClientID, "clientSecret": &s.ClientSecret, "scopes": &s.Scopes, "tokenURL": &s.TokenURL, "headerName": &s.HeaderName,
	})
	if err != nil {
		return nil, err
	}
	if s.AuthStyle < 0 || s.AuthStyle > 2 {
		return nil, fmt.Errorf("authStyle is %d: use 0, 1 or 2", s.AuthStyle)
	}
	parameters, err := url.ParseQuery(s.EndpointParamsQuery)
	if err != nil {
		return nil, fmt.Errorf("endpointParamsQuery is not a query such as audience=orders: %w", err)
	}
	config := clientcredentials.Config{
		ClientID: s.ClientID, ClientSecret: s.ClientSecret, TokenURL: s.TokenURL, Scopes: splitScopes(s.Scopes),
		EndpointParams: parameters, AuthStyle: oauth2.AuthStyle(s.AuthStyle),
	}
	source := &sharedSource{TokenSource: config.TokenSource(withClient(ctx))}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if filter.MatchString(r.URL.Path) {
				token, err := source.get(r.Context())
				if err != nil {
					c.log.Warn("no token: " + describe(err))
					http.Error(w, "the token server gives this app no token: see the log of its sidecar", http.StatusBadGateway)
					return
				}
				r.Header.Add(s.HeaderName, token.Type()+" "+token.AccessToken)
			}
			next.ServeHTTP(w, r)
		})
	}, nil
}

// sharedSource asks for one token at a time. All requests that wait get the same response.
type sharedSource struct {
	oauth2.TokenSource
	last  atomic.Pointer[oauth2.Token]
	asked singleflight.Group
}

func (s *sharedSource) get(ctx context.Context) (*oauth2.Token, error) {
	if token := s.last.Load(); token.Valid() {
		return token, nil
	}
	response := s.asked.DoChan("", func() (any, error) {
		token, err := s.Token()
		if err == nil {
			s.last.Store(token)
		}
		return token, err
	})
	select {
	case a := <-response:
		if a.Err != nil {
			return nil, a.Err
		}
		return a.Val.(*oauth2.Token), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
