//go:build coverage

package main

import _ "github.com/hyperdapr/dapr/test/helpers/coverflush"
