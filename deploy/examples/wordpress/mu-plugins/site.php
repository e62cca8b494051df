<?php
/* Plugin Name: This site's own code */

const SITE_RELEASE = 1;

add_action('wp_head', fn () => printf('<meta name="release" content="%d">', SITE_RELEASE));
