package testsetup_test

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testsetup"
)

// dirWith returns a new directory with the files.
func dirWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	return dir
}

func setup(t *testing.T, runner, dir string) *testsetup.Setup {
	t.Helper()
	s, err := testsetup.New(runner, dir)
	require.NoError(t, err)
	return s
}

// The samples' copies are what the tests run and the linters check.
func TestSamplesHaveTheUnchangedFiles(t *testing.T) {
	for dir, runners := range map[string][]string{"checkout/tests": {"go", "junit", "node", "pytest"}, "agent/tests": {"pytest"}, "patterns/tests": {"pytest"}} {
		for _, runner := range runners {
			s := setup(t, runner, filepath.Join("../../../../samples", dir))
			text, err := os.ReadFile(s.Path)
			require.NoError(t, err)
			assert.Equal(t, s.Text, string(text), `remove the file, and run "dapr test init %s samples/%s"`, runner, dir)
		}
	}
}

func TestNoFileIsOverwritten(t *testing.T) {
	s := setup(t, "pytest", filepath.Join(t.TempDir(), "new", "tests"))
	for _, want := range []bool{true, false} {
		created, err := s.Write()
		require.NoError(t, err)
		assert.Equal(t, want, created)
	}

	require.NoError(t, os.WriteFile(s.Path, []byte("mine"), 0o644))
	_, err := s.Write()
	assert.ErrorContains(t, err, "conftest.py exists, and is not overwritten")
	text, err := os.ReadFile(s.Path)
	require.NoError(t, err)
	assert.Equal(t, "mine", string(text))
}

func TestUnknownRunner(t *testing.T) {
	_, err := testsetup.New("jest", ".")
	assert.EqualError(t, err, `there is no set-up for "jest": use one of go, junit, node, pytest, xunit`)
}

func TestGoPackage(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"tests":     {"empty.go": "", "notes.txt": "package notes"},
		"shop":      {"a_gen.go": "//go:build ignore\n\npackage main", "shop.go": "\ufeff// Shop.\r\npackage shop\r\nfunc {"},
		"shop_test": {"shop.go": "package shop", "shop_test.go": "//go:build integration\n\npackage shop_test"},
		"tagged":    {"a.go": "//go:build integration\n\npackage tagged"},
	} {
		s := setup(t, "go", dirWith(t, files))
		assert.Contains(t, s.Text, "\npackage "+want+"\n")
		assert.Contains(t, s.Text, "func TestMain(")
		assert.Empty(t, s.Todo)
	}
}

func TestGoHasOneTestMain(t *testing.T) {
	s := setup(t, "go", dirWith(t, map[string]string{"main_test.go": "package shop\nfunc TestMain(m *testing.M) {}"}))
	assert.NotContains(t, s.Text, "TestMain")
	assert.Contains(t, s.Todo, "main_test.go has a TestMain: call stopDapr()")
	_, err := parser.ParseFile(token.NewFileSet(), "", s.Text, 0)
	assert.NoError(t, err)
}

func TestJavaPackage(t *testing.T) {
	root := dirWith(t, map[string]string{
		"flat/A.java":                "\ufeff/*\npackage licence;\n**/\r\n// package note;\r\npackage com.shop ;",
		"src/test/java/plain/A.java": "class A {}",
	})
	for dir, want := range map[string]string{
		"flat":                     "com.shop",
		"src/test/java/org/büro":   "org.büro",
		"src/test/java/plain":      "",
		"src/test/java":            "",
		"src/test/java/no-package": "",
	} {
		_, declaration, _ := strings.Cut(setup(t, "junit", filepath.Join(root, dir)).Text, "\npackage ")
		got, _, _ := strings.Cut(declaration, ";")
		assert.Equal(t, want, got, dir)
	}
	_, err := testsetup.New("junit", root)
	assert.ErrorContains(t, err, "name the directory of your tests")
}

// Only a name gets from the user's class into the new one.
func FuzzJavaPackage(f *testing.F) {
	f.Add("/* a */ package com.shop;")
	f.Add("package a; class B {}")
	f.Fuzz(func(t *testing.T, class string) {
		text := setup(t, "junit", dirWith(t, map[string]string{"A.java": class})).Text
		assert.Regexp(t, `^//.*\n\n(package [\pL\pN_$.]+;\n\n)?import static `, text)
	})
}
