package status

// WhyExited is for the tests that also use package health, which imports this one.
var WhyExited = whyExited
