package addressed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

const (
	// identifyTimeout is how long an address may take to say which sidecar it has.
	identifyTimeout = 10 * time.Second
	// maxMetadata is the limit for the metadata of a sidecar, in bytes.
	maxMetadata = 32 << 20
)

// Sidecar is what an address has responded. The facts that it has not told are zero.
type Sidecar struct {
	// Address is a host and a port.
	Address string
	Client  sidecarapi.Client
	// Err says why the sidecar cannot be used.
	Err error

	AppID, Namespace, Version string
	AppPort                   int
	Started                   time.Time
	// HasSymptoms is false for a sidecar of Dapr, and if API lists deny the metadata.
	HasSymptoms bool
}

func identify(ctx context.Context, a address, token string) Sidecar {
	ctx, cancel := context.WithTimeout(sidecarapi.Untraced(ctx), identifyTimeout)
	defer cancel()
	s := Sidecar{Address: a.hostPort, Client: a.client(token), AppID: a.appID}
	err := s.readMetadata(ctx)
	if err == nil {
		err = s.readProcess(ctx)
	}
	switch failure, noResponse := errors.AsType[*url.Error](err); {
	case errors.Is(err, context.DeadlineExceeded):
		s.Err = fmt.Errorf("no response within %s", identifyTimeout)
	case noResponse:
		s.Err = fmt.Errorf("no HTTP API responds: %w", failure.Err)
	default:
		s.Err = err
	}
	return s
}

var errNoSidecar = errors.New("the response does not come from a sidecar: give the port of its HTTP API, not the app's")

func (s *Sidecar) readMetadata(ctx context.Context) error {
	var m struct {
		ID, RuntimeVersion      string
		Extended                struct{ ImplementationVersion string }
		AppConnectionProperties struct{ Port int }
	}
	err := s.get(ctx, "/v1.0/metadata", &m)
	switch denied := errors.Is(err, sidecarapi.ErrNoRoute); {
	case denied && s.AppID != "":
		return nil
	case denied:
		return fmt.Errorf("it has no metadata API: give the port of a sidecar's HTTP API or, if API lists deny the metadata, write APP-ID=%s", s.Address)
	case err != nil:
		return err
	case m.ID == "":
		return errNoSidecar
	case s.AppID != "" && s.AppID != m.ID:
		return fmt.Errorf("it is a sidecar of %s, not of %s", m.ID, s.AppID)
	}
	s.AppID = m.ID
	s.Version = cmp.Or(m.Extended.ImplementationVersion, m.RuntimeVersion)
	s.AppPort = m.AppConnectionProperties.Port
	return nil
}

func (s *Sidecar) readProcess(ctx context.Context) error {
	var process symptom.ProcessInfo
	err := s.get(ctx, symptom.Path+"?"+symptom.ProcessQuery, &process)
	if _, noResponse := errors.AsType[*url.Error](err); noResponse { // Any refusal only means that it does not tell.
		return err
	}
	s.Namespace = cmp.Or(process.Namespace, "default")
	s.Started = process.Started
	s.HasSymptoms = err == nil
	return nil
}

func (s *Sidecar) get(ctx context.Context, path string, response any) error {
	res, err := s.Client.Stream(ctx, "metadata", http.MethodGet, path, nil, 0)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if json.NewDecoder(io.LimitReader(res.Body, maxMetadata)).Decode(response) != nil {
		return cmp.Or(ctx.Err(), errNoSidecar)
	}
	return nil
}
