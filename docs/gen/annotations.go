package main

import (
	"bytes"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

const annotationsPage = "docs/reference/annotations.md"

const annotationsIntro = `<!-- Written by "make docs" from pkg/resource/inject: change the table there. -->

# Annotations of a pod

In Kubernetes, the annotation ` + "`dapr.io/enabled: \"true\"`" + ` adds a sidecar to a pod. The other annotations configure
the sidecar. Put them in the pod's metadata, which in a Deployment is the metadata of the pod template. All
values are strings, so write numbers and ` + "`true`" + ` in quotes.

- An invalid value is ignored and the default is used. The log of the injector, the output of ` + "`kubectl apply`" + ` for a
  pod, and ` + "`dapr inject`" + ` warn about it.
- The default of ` + "`app-id`" + ` is the name of the pod. If the app ID is not a valid service name, Kubernetes rejects the pod.
- Some annotations have an older name. If a pod has both, the newer one is used.
- If the default is empty, it depends on the sidecar, the chart or the cluster.

` + "`dapr annotate`" + ` writes annotations into manifests. ` + "`dapr inject`" + ` shows the resulting pod.

| annotation | default | flag or variable of the sidecar | meaning |
|---|---|---|---|
`

// annotations returns the page docs/reference/annotations.md.
func annotations() []byte {
	var b bytes.Buffer
	b.WriteString(annotationsIntro)
	for _, a := range inject.Annotations() {
		name := code(inject.Prefix + a.Name)
		if a.Legacy != "" {
			name += ", formerly " + code(inject.Prefix+a.Legacy)
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", name, code(a.Default), code(a.Flag+a.Env), escape(a.About))
	}
	return b.Bytes()
}
