// Package javaapp compiles Java programs that use Dapr's SDK, Spring Boot or JUnit, and returns their commands. A suite
// that uses it needs the group "java" of .ci/deps.
package javaapp

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Classes are compiled sources. They are removed when the test that has compiled them ends.
type Classes struct {
	// jvm is the command up to the name of the main class.
	jvm []string
}

// Compile compiles the Java files that are directly in the directories, with warnings as errors. It puts the test into
// the second tier.
func Compile(t *testing.T, dirs ...string) Classes {
	t.Helper()
	tier.Second(t, "needs the SDK for Java")
	java, err := exec.LookPath("java")
	if err != nil {
		t.Fatalf("%v: run make deps", err)
	}
	out := t.TempDir()
	classPath := out + string(filepath.ListSeparator) + filepath.Join(servers.Jars(t, "sdk"), "*")

	args := []string{"-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-Xlint:all", "-Werror", "-proc:none", "-parameters", "-cp", classPath, "-d", out}
	for _, dir := range dirs {
		sources, err := filepath.Glob(filepath.Join(dir, "*.java"))
		if len(sources) == 0 {
			t.Fatalf("found no Java file in %s: %v", dir, err)
		}
		args = append(args, sources...)
	}
	output, err := exec.Command("javac", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("javac: %v\n%s", err, output)
	}
	return Classes{jvm: append([]string{java}, servers.JavaOptions(classPath, t.TempDir())...)}
}

// Command returns the command that runs a main class, such as "shop.Shop". The path of its program is absolute, as
// rig.Spawn needs it.
func (c Classes) Command(class string, args ...string) []string {
	return slices.Concat(c.jvm, []string{class}, args)
}

// JUnit returns the command that runs test classes in one JVM, in the order of their names.
func (c Classes) JUnit(classes ...string) []string {
	command := c.Command("org.junit.platform.console.ConsoleLauncher", "execute", "--disable-banner", "--disable-ansi-colors",
		"--config=junit.jupiter.testclass.order.default=org.junit.jupiter.api.ClassOrderer$ClassName")
	for _, class := range classes {
		command = append(command, "--select-class="+class)
	}
	return command
}
