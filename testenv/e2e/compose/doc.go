// Package compose tests five compose projects in the shapes of well-known ones. They are in testdata, and each goes through
// the steps of project.lives.
package compose
