// Package keptapp describes an app of "dapr test --keep" to the sidecar that later shows its data. That sidecar has no
// app to ask for its subscriptions and actor types.
package keptapp

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Env is the variable that gives a sidecar the File of its app.
const Env = "DAPR_KEPT_APP"

const version = 1

// App is what an app had at the end of its run.
type App struct {
	Version       int            `json:"version"`
	Subscriptions []Subscription `json:"subscriptions"`
	// Actors has the IDs of the active actors for each hosted type.
	Actors map[string][]string `json:"actors"`
}

// Subscription is one with a dead-letter topic.
type Subscription struct {
	PubSub          string `json:"pubsub"`
	Topic           string `json:"topic"`
	DeadLetterTopic string `json:"deadLetterTopic"`
}

// Folder returns the directory of the descriptions, which only the runtime directory of a kept environment has.
func Folder(root string) string { return filepath.Join(root, "data", "kept") }

// File returns the path of an app's description in a runtime directory.
func File(root, appID string) string {
	return filepath.Join(Folder(root), hex.EncodeToString([]byte(appID))+".json") // ids may differ only in case
}

// Write replaces the description in a File.
func (a App) Write(path string) error {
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

// Read returns nil if the path is empty, and an empty App if the file is missing, as in a directory of "dapr run".
func Read(path string) (a *App, err error) {
	if path == "" {
		return a, nil
	}
	a = new(App)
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
