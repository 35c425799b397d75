// Package golden compares the output of a program with a file that contains the expected
// output. After a change, write the files again and review them:
//
//	go test ./pkg/cli/cmd/root -update
package golden

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
)

// update is a flag of every test binary that imports this package.
var update = flag.Bool("update", false, "write the golden files")

// Equal fails the test if got differs from the file testdata/name.
func Equal(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := write(path, got); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v; run the test with -update and review the file", err)
	}
	if string(want) != got {
		t.Errorf("%s differs; if the new output is right, run the test with -update\n--- want\n%s\n--- got\n%s", path, want, got)
	}
}

func write(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o644)
}
