// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package ocitest forwards to internal/ocitest.
//
// Deprecated: drover no longer uses this path.
package ocitest

import "drover/internal/ocitest"

type Entry = ocitest.Entry

var (
	Blob     = ocitest.Blob
	Compress = ocitest.Compress
	File     = ocitest.File
	Image    = ocitest.Image
	Index    = ocitest.Index
	Layer    = ocitest.Layer
	Other    = ocitest.Other
)
