#include "CConsolePage.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "Page/index.html"
};
static const unsigned char console_css[] = {
#embed "Page/console.css"
};
static const unsigned char icon_svg[] = {
#embed "Page/icon.svg"
};
static const unsigned char main_js[] = {
#embed "Page/main.js"
};
static const unsigned char api_js[] = {
#embed "Page/api.js"
};
static const unsigned char dom_js[] = {
#embed "Page/dom.js"
};
static const unsigned char format_js[] = {
#embed "Page/format.js"
};
static const unsigned char cluster_js[] = {
#embed "Page/cluster.js"
};
static const unsigned char plots_js[] = {
#embed "Page/plots.js"
};
static const unsigned char store_js[] = {
#embed "Page/store.js"
};
static const unsigned char keys_js[] = {
#embed "Page/keys.js"
};
static const unsigned char values_js[] = {
#embed "Page/values.js"
};
static const unsigned char kubernetes_js[] = {
#embed "Page/kubernetes.js"
};
static const unsigned char diff_js[] = {
#embed "Page/diff.js"
};
static const unsigned char commands_js[] = {
#embed "Page/commands.js"
};
static const unsigned char managers_js[] = {
#embed "Page/managers.js"
};

// The plot library comes from Debian's package libjs-dygraphs. Without it the file is blank, and the page says so.
static const unsigned char dygraph_js[] = {
#if __has_embed("/usr/share/javascript/dygraphs/dygraph.min.js")
#embed "/usr/share/javascript/dygraphs/dygraph.min.js"
#else
    '\n'
#endif
};

#define ENTRY(name, type) {#name "." #type, name##_##type, sizeof name##_##type}

static const struct {
    const char *name;
    const unsigned char *bytes;
    size_t count;
} files[] = {
    ENTRY(index, html), ENTRY(console, css), ENTRY(icon, svg), ENTRY(main, js), ENTRY(api, js),
    ENTRY(dom, js), ENTRY(format, js), ENTRY(cluster, js), ENTRY(plots, js), ENTRY(store, js),
    ENTRY(keys, js), ENTRY(values, js), ENTRY(kubernetes, js), ENTRY(diff, js), ENTRY(commands, js),
    ENTRY(managers, js), ENTRY(dygraph, js),
};

const unsigned char *martlet_console_file(const char *name, size_t *count) {
    for (size_t index = 0; index < sizeof files / sizeof files[0]; index++) {
        if (strcmp(name, files[index].name) != 0) continue;
        *count = files[index].count;
        return files[index].bytes;
    }
    return NULL;
}
