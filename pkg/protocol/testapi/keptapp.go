package testapi

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// This file describes an app of "dapr test --keep" to the sidecar that later shows its data. That sidecar has no
// app to ask for its subscriptions and actor types.

// KeptAppEnv is the variable that gives a sidecar the KeptAppFile of its app.
const KeptAppEnv = "DAPR_KEPT_APP"

const version = 1

// KeptApp is what an app had at the end of its run.
type KeptApp struct {
	Version       int                `json:"version"`
	Subscriptions []KeptSubscription `json:"subscriptions"`
	// Actors has the IDs of the active actors for each hosted type.
	Actors map[string][]string `json:"actors"`
}

// KeptSubscription is one with a dead-letter topic.
type KeptSubscription struct {
	PubSub          string `json:"pubsub"`
	Topic           string `json:"topic"`
	DeadLetterTopic string `json:"deadLetterTopic"`
}

// KeptAppsFolder returns the directory of the descriptions, which only the runtime directory of a kept environment has.
func KeptAppsFolder(root string) string { return filepath.Join(root, "data", "kept") }

// KeptAppFile returns the path of an app's description in a runtime directory.
func KeptAppFile(root, appID string) string {
	return filepath.Join(KeptAppsFolder(root), hex.EncodeToString([]byte(appID))+".json") // ids may differ only in case
}

// Write replaces the description in a KeptAppFile.
func (a KeptApp) Write(path string) error {
	a.Version = version
	text, err := json.Marshal(a)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

// ReadKeptApp returns nil if the path is empty, and an empty KeptApp if the file is missing, as in a directory of "dapr run".
func ReadKeptApp(path string) (a *KeptApp, err error) {
	if path == "" {
		return a, nil
	}
	a = new(KeptApp)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err == nil {
		err = json.Unmarshal(text, a)
	}
	if err == nil && a.Version != version {
		err = fmt.Errorf("it has the format %d: open it with the release that has written it", a.Version)
	}
	if err != nil {
		return nil, fmt.Errorf("read the description of the kept app in %s: %w", path, err)
	}
	return a, nil
}
