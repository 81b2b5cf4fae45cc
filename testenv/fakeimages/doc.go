// Package fakeimages dumps simulated process trees, for tests that need images without root or CRIU.
//
// It speaks the page-server protocol and writes image directories that image.Check accepts. It cannot restore. Start
// with New, Engine.Start and Engine.Tick.
package fakeimages
