// Package doctor checks in advance whether a tree can move. Doctor.Inspect examines it on the source and lists what a
// target needs and what cannot be dumped. Doctor.Judge examines the target. Neither changes anything or disturbs the
// tree.
//
// Gathering and judging are separate. The facts about the source (type seen), the target (place) and a volume's
// directory (volumeFacts) are plain data, and the judges (judge_*.go) are pure and table-tested. Each finding is GO,
// possibly with a warning; GO-WITH-FLAG, for which drover sets the flag in Inventory.Options; or NO-GO, with a fix.
//
// Some states keep CRIU from dumping a tree, but are normal for a moment. They are findings only if they last
// (lasting*.go).
//
// A check is no guarantee, since the tree may open another file a moment later. The restore then fails while the source
// is still held, and the migration is rolled back.
//
// Start at doctor.go.
package doctor
