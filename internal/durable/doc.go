// Package durable is the one way to write files and folders. After a crash or a power cut, a name has its old content or all of
// its new one. When a function returns nil, its change is on disk.
//
// Content, mode and owner come first, then a sync, then the name, then a sync of the folder. A folder gets its name when it is
// whole, and loses it before it is emptied. A crash can leave a hidden temporary file, which has no meaning.
//
// The libraries for atomic writes only replace files. They neither create without overwriting, nor handle folders.
package durable
