// Package mutations breaks each rule of the protocol on purpose and checks that the simulator or a named test notices.
// A breakage is a text edit of a production file, applied with the go command's -overlay, so no file is copied or
// changed.
//
// `make soak JOB=mutations` prints what caught each breakage and after how many schedules. The ordinary test run only
// checks that the edits still match the source.
//
// # Faults for the year to find
//
// `make soak JOB=year-faults` puts old faults back, one at a time, and fails if the year does not find one. To take
// about a minute each, it draws only from the steps that matter to the fault. There are two lists:
//
//   - One build has all switchedFaults, each behind a switch that only its overlay adds. Such a fault is found if the
//     rule that it names breaks, and the same drawing passes with the switch off.
//   - Each of the oldFaults gets a build of its own, and is found if any rule breaks.
//
// Add a fault to the first list. It names the steps that matter and their order, and gets the first seed that draws
// them.
package mutations
