import{f as e}from"./chunk-C46QT5ZC.js";function r(o=!1){let[t,n]=e(o);return[t,()=>n(s=>!s)]}export{r as a};
