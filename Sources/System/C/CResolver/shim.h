// The DNS resolver of the C library, which Swift's module Glibc leaves out.
#include <resolv.h>
