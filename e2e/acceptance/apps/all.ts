import type { Application } from "../application.ts";
import { board } from "./board.ts";
import { gitea } from "./gitea.ts";
import { guestbook, plain } from "./guestbook.ts";
import { notes } from "./notes.ts";
import { wordpress } from "./wordpress.ts";

export const APPLICATIONS: Application[] = [notes, board, wordpress, gitea, guestbook, plain];
