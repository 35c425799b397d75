"use strict";

// Each heading of a forwarding page links to the new place of its section. The first link leads to the new page.
const heading = document.getElementById(location.hash.slice(1));
const link = heading?.querySelector("a") ?? document.querySelector("main a");
const target = new URL(link.href);
target.search = location.search; // it can start a search
location.replace(target); // so that the Back button does not return to this page
