// Package mutations breaks each rule of the protocol on purpose and checks that the simulator or a named test notices.
// A breakage is a text edit of a production file, applied with the go command's -overlay, so no file is copied or
// changed.
//
// `make mutations` prints what caught each breakage and after how many schedules. The ordinary test run only checks
// that the edits still match the source.
package mutations
