package sidecar

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"regexp"
	"strings"

	contrib "github.com/dapr/components-contrib/nameresolution"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/blocks/crypto"
	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// This file is the sidecar's side of package valuecheck. It opens components through their building blocks, as
// the sidecar does, but in a dry run.

// The names of the app and of each component.
const appID, name = "app", "checked"

// ServeDryOpen implements valuecheck.Flag. checkDocument returns the response to a request with a Document.
func ServeDryOpen(ctx context.Context, in io.Reader, out io.Writer, checkDocument func(string) (string, error)) error {
	var requests []valuecheck.Request
	if err := json.NewDecoder(in).Decode(&requests); err != nil {
		return fmt.Errorf(`read the requests of "dapr lint": %w`, err)
	}
	responses, err := DryOpen(ctx, requests)
	if err != nil {
		return err
	}
	for i, r := range requests {
		if r.Document == "" {
			continue
		}
		if responses[i], err = checkDocument(r.Document); err != nil {
			return err
		}
	}
	return json.NewEncoder(out).Encode(responses)
}

// DryOpen implements valuecheck.Sidecar for components and name resolutions.
func DryOpen(ctx context.Context, requests []valuecheck.Request) ([]string, error) {
	warnings := new(ignoredSettings)
	owners := ownersWith(warnings.logger())
	responses := make([]string, len(requests))
	for i, r := range requests {
		spec := component.Spec{Name: name, Type: r.Type, Version: cmp.Or(r.Version, "v1"), Metadata: maps.Clone(r.Settings), DryRun: true}
		var err error
		if driver, isResolver := strings.CutPrefix(r.Type, valuecheck.ResolverPrefix); isResolver {
			given, _ := r.Configuration.(map[string]any)
			spec.Metadata = pathsetting.Texts(given) // for its secrets
			err = spec.HideSecrets(openResolver(ctx, driver, r))
		} else if owner := owners[spec.Category()]; owner != nil {
			spelling.RewriteDurations(spec.Metadata)
			secrets := spec.Hider() // before the driver can change the settings
			if err = secrets.Err(owner.Open(ctx, spec)); err == nil {
				_ = owner.Close(ctx, name) // that says nothing about the settings
			}
		}
		warning := warnings.take()
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(err, component.ErrOnlyInAll):
			return nil, err
		case rejects(err):
			responses[i] = DryOpenMessage(err)
		case warning != "":
			responses[i] = valuecheck.WarningPrefix + warning
		}
	}
	return responses, nil
}

// ComponentOwners returns new building blocks that have no app, by the category of their components.
func ComponentOwners() map[string]component.Owner { return ownersWith(telemetry.Discard()) }

func ownersWith(log *slog.Logger) map[string]component.Owner {
	metrics := telemetry.NewMetrics(appID)
	owners := make(map[string]component.Owner)
	for _, b := range []block.ComponentOwner{
		binarystore.New(binarystore.Options{Log: log, Metrics: metrics}),
		binding.New(binding.Options{Log: log, Metrics: metrics}),
		configuration.New(configuration.Options{Log: log, Metrics: metrics}),
		conversation.New(conversation.Options{Log: log, Metrics: metrics}),
		crypto.New(crypto.Options{Log: log, Metrics: metrics}),
		lock.New(lock.Options{AppID: appID, Log: log, Metrics: metrics}),
		middleware.New(log),
		pubsub.New(pubsub.Options{AppID: appID, Log: log, Metrics: metrics}),
		search.New(search.Options{Log: log, Metrics: metrics}),
		secret.New(secret.Options{Log: log, Metrics: metrics}),
		state.New(state.Options{AppID: appID, Log: log, Metrics: metrics}),
		vector.New(vector.Options{Log: log, Metrics: metrics}),
	} {
		owners[b.Components().Category()] = b.Components()
	}
	return owners
}

func openResolver(ctx context.Context, driver string, r valuecheck.Request) error {
	resolver, err := nameresolution.Open(dryrun.Context(ctx), nameresolution.Options{
		Driver: driver, Version: r.Version, Configuration: r.Configuration,
		Instance: contrib.Instance{AppID: appID, Address: "127.0.0.1", DaprHTTPPort: 3500, DaprInternalPort: 50002, AppPort: 8080},
	}, telemetry.Discard())
	if err == nil {
		_ = resolver.Close() // that says nothing about the settings
	}
	return err
}

// rejects is false for the end of a dry run, and for a missing file, which the sidecar's machine may have.
func rejects(err error) bool {
	return err != nil && !errors.Is(err, dryrun.ErrStopped) && !errors.Is(err, context.Canceled) && !errors.As(err, new(*fs.PathError))
}

var (
	// opening matches the words with which a building block names the component.
	opening = regexp.MustCompile(`^[a-z/ ]*` + name + `(?: \(\S+\))?: `)
	// decoding matches the words with which mapstructure begins a single error.
	decoding = regexp.MustCompile(`1 error\(s\) decoding: \* (?:error decoding )?`)
)

// DryOpenMessage returns the text of an error in one line, without the name of the component.
func DryOpenMessage(err error) string {
	text := strings.Join(strings.Fields(err.Error()), " ")
	return decoding.ReplaceAllString(opening.ReplaceAllString(text, ""), "")
}
