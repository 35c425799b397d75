package testworld

import (
	"encoding/json"
	"os"
)

// writeJSONFile writes a file that only the user can read.
func writeJSONFile(path string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

func readJSONFile(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, value)
}
