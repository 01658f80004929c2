/* Sections that the release programs never read. The unwind tables take 1.9 MB of the server: nothing throws a C++
   exception or cancels a thread, and backtraces follow Swift's frame pointers. */
SECTIONS { /DISCARD/ : { *(.eh_frame) *(.swift_modhash) } } INSERT AFTER .text;
