/* For scripts/dev/static: puts the code of the operator's commands in one place, behind the daemon's.
 *
 * At a page fault, Linux maps the 64 KiB around the page. Code that the daemon never runs would thus become resident
 * with its neighbours. The patterns match mangled names, in which `cli::doctor` is `3cli6doctor`. cargo does not notice
 * a change to this file: touch src/main.rs.
 */
SECTIONS {
    .text.commands : {
        *(.text.*3cli6advice* .text.*3cli12check_config* .text.*3cli5child* .text.*3cli6client* .text.*3cli8commands*)
        *(.text.*3cli6doctor* .text.*3cli4init* .text.*3cli4plan* .text.*3cli10prometheus* .text.*3cli6render*)
        *(.text.*3cli7resolve* .text.*3cli6screen* .text.*3cli12stuck_daemon* .text.*3cli5table* .text.*3cli8withdraw*)
        *(.text.*3cli3dns* .text.*3cli9maint_run* .text.*3cli6uptime* .text.*3cli7history*)
        /* Only a child holds the history. */
        *(.text.*7history6report* .text.*7history4page* .text.*7History*)
        /* Only the commands read replies. */
        *(.text.*7control*read_field* .text.*6Fields*7control*)
    }
} INSERT AFTER .text;
