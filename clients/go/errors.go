package headroom

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
)

// The kinds of errors, for [errors.Is]. All but the last two stand for an [*Error].
var (
	ErrInvalidArgument = errors.New("headroom: the request is malformed")
	ErrUnauthorized    = errors.New("headroom: the token is missing, wrong or of too low a role")
	ErrNotFound        = errors.New("headroom: not found")
	ErrUnavailable     = errors.New("headroom: no node could answer")
	ErrClosed          = errors.New("headroom: the client is closed")
	ErrSettled         = errors.New("headroom: the reservation is already settled")
)

// A Code is one of the protocol's error codes.
type Code string

// The codes that nodes send.
const (
	CodeInvalidArgument   Code = "INVALID_ARGUMENT"
	CodeNotFound          Code = "NOT_FOUND"
	CodeUnavailable       Code = "UNAVAILABLE"
	CodeResourceExhausted Code = "RESOURCE_EXHAUSTED"
	CodeDeadlineExceeded  Code = "DEADLINE_EXCEEDED"
	CodeUnauthenticated   Code = "UNAUTHENTICATED"
	CodePermissionDenied  Code = "PERMISSION_DENIED"
	CodeUnimplemented     Code = "UNIMPLEMENTED"
	CodeInternal          Code = "INTERNAL"
)

const (
	detailIDsFull   = "IDS_FULL"
	detailOlderNode = "OLDER_NODE"
)

// An Error is the failure of a call. Code and Detail are stable; Message is for people.
type Error struct {
	Code    Code
	Detail  string // Narrows the code. Mostly empty.
	Message string

	unknownKey string // The parameter that the node is too old for.
}

func (e *Error) Error() string { return "headroom: " + string(e.Code) + ": " + e.Message }

// Is reports whether e is of the kind target.
func (e *Error) Is(target error) bool {
	switch e.Code {
	case CodeInvalidArgument:
		return target == ErrInvalidArgument
	case CodeUnauthenticated, CodePermissionDenied:
		return target == ErrUnauthorized
	case CodeNotFound:
		return target == ErrNotFound
	case CodeUnavailable, CodeDeadlineExceeded, CodeResourceExhausted, CodeInternal:
		return target == ErrUnavailable
	}
	return false
}

func (e *Error) isTransient() bool {
	return e.Code == CodeUnavailable || e.Code == CodeDeadlineExceeded
}

func invalidArgument(message string) *Error {
	return &Error{Code: CodeInvalidArgument, Message: message}
}
func unavailable(message string) *Error { return &Error{Code: CodeUnavailable, Message: message} }

var (
	detailPattern     = regexp.MustCompile(` \[([A-Z_]+)\]$`)
	unknownKeyPattern = regexp.MustCompile(`^(?:requests\[\d+\]: )?unknown key "(\w+)"$`)
)

// parseError reads "CODE: message [DETAIL]". It knows two texts of nodes that are older than this client, which the
// protocol pins because those nodes send no detail.
func parseError(text string) *Error {
	code, message, _ := strings.Cut(text, ": ")
	e := &Error{Code: Code(code), Message: message}
	if found := detailPattern.FindStringSubmatch(message); found != nil {
		e.Message, e.Detail = strings.TrimSuffix(message, found[0]), found[1]
	} else if found := unknownKeyPattern.FindStringSubmatch(message); found != nil && e.Code == CodeInvalidArgument {
		e.unknownKey = found[1]
	} else if e.Code == CodeResourceExhausted && strings.Contains(message, "to remember") {
		e.Detail = detailIDsFull
	}
	return e
}

// A DeniedError is the denial of [Client.Wait], [Client.Acquire] or [Client.Reserve].
type DeniedError struct {
	Decision Decision
}

func (e *DeniedError) Error() string {
	if e.Decision.Failure != nil {
		return e.Decision.Failure.Error()
	}
	if e.Decision.Reason == ReasonFull {
		return "headroom: denied by a node that is full"
	}
	return "headroom: denied by " + cmp.Or(e.Decision.DecidedBy, "a limit")
}

// Unwrap returns the outage, if the client has failed closed.
func (e *DeniedError) Unwrap() error { return e.Decision.Failure }
