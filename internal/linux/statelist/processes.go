package statelist

// ofProcesses are the lists of a task, its credentials, its memory, a mapping and a file.
var ofProcesses = []Struct{fownStruct}
